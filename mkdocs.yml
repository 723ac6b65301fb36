# The manual as a site: `make docs`. tools/site_hooks.py says what it adds to the pages.
site_name: logd
site_description: A replicated, partitioned log for event streams and background jobs
site_dir: build/site
strict: true
# Links name files, so that the site works from any folder of any web server.
use_directory_urls: false
hooks: [tools/site_hooks.py]

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
not_in_nav: /repository/

theme:
  name: material
  # The theme's fonts would come from another host.
  font: false
  icon: { logo: material/format-list-numbered }
  features: [content.code.copy, navigation.footer, navigation.prune, search.highlight, toc.follow]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey }
    - { media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey }
extra: { generator: false }
extra_css: [site.css]

plugins:
  # A search for `send_and_wait` also finds `Producer.send_and_wait(…)`.
  - search: { separator: '[\s\-,:!=\[\]()"`/.]+' }

markdown_extensions:
  - tables
  - sane_lists
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      # The anchors that code hosts give to headings.
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }

nav:
  - Overview: index.md
  - Tutorial: tutorial.md
  - Concepts: concepts.md
  - Guarantees: guarantees.md
  - Comparison: comparison.md
  - Glossary: glossary.md
  - Streams:
      - Producing: streams/producing.md
      - Consuming: streams/consuming.md
      - Retries and concurrency: streams/handlers.md
      - Replay: streams/replay.md
      - Data frames: streams/dataframes.md
      - Share groups: streams/share-groups.md
      - Transactions: streams/transactions.md
      - Schemas: streams/schemas.md
      - Command line: streams/command-line.md
      - Admin client: streams/admin.md
      - Other languages: streams/grpc.md
      - Databases: streams/databases.md
      - Database setup: streams/database-setup.md
      - Outbox relay: streams/relay.md
  - Jobs:
      - jobs/queues.md
      - jobs/workers.md
      - jobs/schedules.md
      - jobs/flows.md
      - jobs/deduplication.md
      - jobs/customers.md
      - jobs/events.md
      - jobs/django.md
      - jobs/fastapi.md
      - jobs/tracing.md
      - jobs/testing.md
  - Migrating:
      - migrating/kafka.md
      - migrating/kafka-move.md
      - migrating/rabbitmq.md
      - migrating/rabbitmq-move.md
      - migrating/celery.md
      - migrating/bullmq.md
  - Operating:
      - operating/docker-compose.md
      - operating/platforms.md
      - operating/deploying.md
      - operating/services.md
      - operating/upgrading.md
      - operating/securing.md
      - operating/identity-provider.md
      - operating/teams.md
      - operating/operations.md
      - operating/nodes.md
      - operating/retention.md
      - operating/erasing.md
      - operating/tiered-storage.md
      - operating/compression.md
      - operating/disks.md
      - operating/runbook.md
      - operating/faults.md
      - operating/mistakes.md
      - operating/backups.md
      - operating/buckets.md
      - operating/backup-retention.md
      - operating/policies.md
      - operating/definitions.md
      - operating/recovery.md
      - operating/restoring-a-topic.md
      - operating/restoring-together.md
      - operating/console.md
      - operating/console-streams.md
      - operating/console-jobs.md
      - operating/queue-kinds.md
      - operating/moving-messages.md
      - operating/proxies.md
      - operating/links.md
      - operating/sizing.md
      - operating/performance.md
  - Reference:
      - Python:
          - All names: reference/python.md
          - Streams: reference/python-streams.md
          - Jobs: reference/python-jobs.md
          - Administration: reference/python-admin.md
          - Databases: reference/python-sql.md
          - Schemas: reference/python-schemas.md
          - asyncio: reference/python-asyncio.md
          - Integrations: reference/python-integrations.md
          - Types in signatures: reference/python-types.md
      - reference/producer.md
      - reference/consumer.md
      - reference/transactions.md
      - reference/databases.md
      - reference/serializers.md
      - reference/scripting.md
      - reference/queues.md
      - reference/workers.md
      - reference/shutdown.md
      - reference/schedules.md
      - reference/job-events.md
      - reference/job-integrations.md
      - reference/testing.md
      - reference/functions.md
      - reference/commands.md
      - reference/errors.md
      - reference/settings.md
      - reference/metrics.md
      - reference/limits.md
      - reference/cluster.md
      - reference/storage.md
      - reference/clocks.md
      - reference/unused-options.md
      - reference/security.md
      - reference/rabbitmq-users.md
      - reference/schema-registry.md
      - reference/management-api.md
      - reference/backups.md
      - reference/mirror-source.md
      - reference/job-ids.md
      - reference/mirror.md
      - reference/console.md
      - reference/policies.md
      - reference/quotas.md
      - reference/values-as-json.md
      - reference/input-files.md
      - reference/on-disk-format.md
  - Internals:
      - internals/contributing.md
      - internals/architecture.md
      - internals/loop.md
      - internals/write-path.md
      - internals/compression.md
      - internals/metadata.md
      - internals/replication.md
      - internals/node-failures.md
      - internals/storage.md
      - internals/erasure.md
      - internals/tier.md
      - internals/groups.md
      - internals/share-groups.md
      - internals/backups.md
      - internals/mirror.md
      - internals/transport.md
      - internals/tokens.md
      - internals/kafka.md
      - internals/queues.md
      - internals/flows.md
      - internals/transactions.md
      - internals/amqp.md
      - internals/rabbitmq-tools.md
      - internals/schemas.md
      - internals/sharing.md
      - internals/quotas.md
      - internals/client.md
      - internals/handlers.md
      - internals/databases.md
      - internals/cli.md
      - internals/build-and-test.md
      - internals/bullmq-tests.md
