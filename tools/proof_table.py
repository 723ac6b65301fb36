"""The proofs: what is run at full size, and what that shows. Add a row, and it is run and reported.

A command is either a selection of tests, which report figures through the fixture `record_figure`,
or any other command, whose exit code decides. What takes many hours is cut into parts, each with a
result of its own: they need not run in one go, nor on one day.
"""

from __future__ import annotations

import sys

from tools.proof_rows import (
    Proof,
    of_both_kinds,
    of_folders,
    of_runs,
    of_seeds,
    tests,
)
from tools.proof_table_nodes import WITH_REAL_NODES

#: The proofs that must pass on the code of a release. They take under two hours together.
RELEASE: tuple[str, ...] = (
    # Durability and repair
    "replicas-short-1",
    "one-node",
    "chaos",
    "backups",
    "checkers",
    # Failover
    "trials-kill",
    "cuts",
    "sick-trials-1",
    "time-bounds",
    # Jobs, transactions, and the clients of Kafka and RabbitMQ
    "queue-kills",
    "transaction-failover",
    "kafka-failover",
    "real-clients-1",
    "celery",
    # Deployment
    "last-release",
    "upgrade",
    "securing",
    "cluster",
)

_FUZZ = "tests/integration/gathering/test_fuzz.py::test_the_sanitizers_find_nothing"

PROOFS: tuple[Proof, ...] = (
    Proof(
        "codec",
        "batches of the largest sizes, every bit of a batch flipped; floods of damaged batches",
        tests("tests/unit/wire"),
    ),
    Proof(
        "compiled",
        "gcc's sanitizers find nothing in the compiled codec; "
        "the client's tests pass on the other codec",
        tests("tests/integration/codec"),
    ),
    Proof(
        "produce-twin",
        "the same requests get the same responses and segments with and without the compiled "
        "produce path, on Kafka's port and on the Produce stream",
        tests("tests/integration/gathering/test_twin.py"),
    ),
    Proof(
        "produce-fuzz",
        "in 30 minutes of fuzzing under gcc's sanitizers, the parsers of the compiled produce path "
        "accept only what Python accepts, and read it alike",
        tests(f"{_FUZZ}[produce_fuzz]"),
    ),
    Proof(
        "tail-fuzz",
        "in 30 minutes of fuzzing under gcc's sanitizers, the tails append, ship and answer "
        "readers as Python does",
        tests(f"{_FUZZ}[tail_fuzz]"),
    ),
    Proof(
        "machines",
        "long random histories of the machines against their models",
        tests(
            "tests/unit/metadata",
            "tests/unit/consensus",
            "tests/unit/replication",
            "tests/unit/groups",
        ),
    ),
    *of_both_kinds(
        "replicas",
        "tests.sim.replicas.run",
        "three simulated nodes with faults: every acknowledged record is at its offset on every "
        "replica, once and in order",
        few="replicas-short",
    ),
    *of_seeds(
        "sick",
        "tests.sim.sick.run",
        "three or five simulated nodes, one of them sick for good: writes, a group and jobs go on "
        "at their normal pace, and no healthy node is blamed",
    ),
    *of_seeds(
        "sick-racks",
        "tests.sim.sick.run_racks",
        "as sick, with the link of a machine that runs several nodes, in any numbering",
        parts=2,
    ),
    *of_both_kinds(
        "groups",
        "tests.sim.groups.run",
        "a simulated group with failovers, freezes, and lost, late and doubled calls: a partition "
        "has one owner, nothing is delivered after a session ends, and no record is skipped",
    ),
    *of_both_kinds(
        "groups-concurrent",
        "tests.sim.groups.run_concurrent",
        "as groups, with concurrent handlers: no commit passes an unfinished record, and a member "
        "runs the records of a key one at a time and in order",
    ),
    *of_both_kinds(
        "queues",
        "tests.sim.queues.run",
        "a queue's runtime and workers' sessions over a modelled log, with faults: every job ends, "
        "runs once per lease, and starts in order, on time and within its limits",
    ),
    *of_both_kinds(
        "queues-nodes",
        "tests.sim.queues.run_nodes",
        "as queues, with whole nodes and apps, retention and the cleaner",
    ),
    *of_both_kinds(
        "flows",
        "tests.sim.queues.run_flows",
        "leaders of sources and targets die at each step of a move: each tick has one job, a flow "
        "is added whole, parents start by their policies with their children's results, a "
        "cancelled job is not retried, and events have no gap or repeat",
    ),
    Proof(
        "share-windows",
        "200 seeds of a share group with lost responses and failovers: no record is skipped, none "
        "is held twice at once, and none returns after its acknowledgement was answered",
        tests("tests/sim/shares/test_share_seeds.py"),
    ),
    Proof(
        "zones",
        "in every time zone, daily and hourly lines and missed ticks are right over each change of "
        "the clocks in 2026, each within a bound on its searches",
        tests("tests/integration/node/test_cron.py"),
    ),
    *of_both_kinds(
        "transactions",
        "tests.sim.transactions.run",
        "simulated transactions in both protocols, with faults and late messages: each is whole "
        "or absent, answers are true, a group copies exactly once, and no reader is held too long",
    ),
    Proof(
        "transactions-machine",
        "in 10^6 states of the coordinator, a client and two partitions, no transaction is torn, "
        "hangs or gets an untrue answer",
        tests("tests/unit/transactions/test_every_order.py"),
    ),
    Proof(
        "queues-machine",
        "a queue's machine agrees with a naive twin and with its own log in 1 000 random histories",
        tests("tests/unit/queues"),
        whole="queues",
    ),
    Proof(
        "queues-relay",
        "39 seeds of crashing leaders: each relayed message is delivered and dead-lettered once",
        tests("tests/integration/node/test_messages.py"),
        whole="queues",
    ),
    Proof(
        "bullmq",
        "the npm package builds and runs when a fresh clone is installed by its path; it works "
        "over a slow link, and with a node of release 222c18d",
        tests("tests/integration/bullmq"),
    ),
    Proof(
        "bullmq-twin",
        "200 seeds of 60 generated calls of BullMQ, with workers killed: after each call, Redis "
        "and logd have the same jobs in the same states and order",
        (sys.executable, "-m", "tests.integration.bullmq.twin", "--seeds=0:200"),
    ),
    *of_folders(
        "examples",
        "property tests pass with new examples: 5 000 each, unless a test sets its own number",
        ("tests/unit/console", "tests/unit/metadata"),
        ("tests/unit/replication", "tests/unit/storage"),
        ("tests/unit/client", "tests/unit/consensus"),
        ("tests/unit/rpc",),
        rest=("tests/unit", "tests/compat", "tests/scenarios"),
        mark="hypothesis and not proof",
    ),
    *of_both_kinds(
        "node",
        "tests.sim.run",
        "one simulated node with faults of disk and network loses no acknowledged record",
    ),
    *of_seeds(
        "raft",
        "tests.sim.raft.run",
        "the consensus core: lost, late and doubled messages, cuts, pauses, clocks that drift, "
        "crashes within every step, torn saves, emptied directories, changing voters",
    ),
    *of_both_kinds(
        "quorum",
        "tests.sim.quorum.run",
        "1, 3 and 5 simulated nodes: crashes between any two steps, torn and lost writes, full "
        "disks, cuts both ways and one way, clocks that drift, nodes that come and go",
    ),
    *of_seeds(
        "readers",
        "tests.sim.readers.run",
        "24 readers share answers through trims, truncations and revoked rights: each gets exactly "
        "the committed bytes that it may read",
    ),
    *of_seeds(
        "tier",
        "tests.sim.tier.run",
        "a bucket whose puts fail, arrive late or have an unknown outcome, beside failovers and "
        "trims: every retained record stays readable, and no live object is deleted",
        parts=2,
    ),
    *of_seeds(
        "year",
        "tests.sim.year.run",
        "a year with default retention, idle weeks, machines that are off and wrong clocks: "
        "nothing ends early, what is due ends, and files and memory stay level",
        parts=2,
    ),
    Proof(
        "rights",
        "an operator changes rights during crashes and cuts, 200 seeds: nodes decide alike, and a "
        "revoked right ends on every node",
        (
            *(sys.executable, "-m", "tests.sim.quorum.run", "--processes", "2"),
            *("--seeds", "0:200", "--faults", "rights,reset,cut,one_way,crash"),
        ),
    ),
    Proof(
        "scale",
        "30 nodes with 30 000 partitions, each node delayed by its CPU time, lose a node and the "
        "controller and get both back: no running node is fenced or loses the lead",
        (sys.executable, "-m", "tests.sim.scale.run"),
    ),
    Proof(
        "raft-small",
        "every history of three voters with a few elections, proposals and crashes, breadth first, "
        "a million states of each scope",
        (sys.executable, "-m", "tests.sim.raft.small_scope", "--states", "1000000"),
    ),
    Proof(
        "torn-tail",
        "a log whose last 64 KiB are cut, zeroed or garbled from any byte on recovers to a prefix, "
        "never below the ledger's end; a real node's journal mends 30 torn tails of small requests",
        tests(
            "tests/unit/storage",
            "tests/acceptance/test_nothing_lost.py::test_the_journal_mends_a_torn_tail",
        ),
    ),
    Proof(
        "checkers",
        "the simulations, the journal's crash tests and the soak report each planted bug with the "
        "right verdict",
        tests("tests/planted", mark="proof or not proof"),
    ),
    Proof(
        "simulations",
        "the simulations' fixed seeds beyond the sample pass",
        tests("tests/sim"),
    ),
    Proof(
        "variants",
        "further seeds and variants of integration tests pass",
        tests(
            "tests/acceptance/services/test_matrix.py",
            "tests/compat/backups",
            "tests/integration/cli",
            "tests/integration/dist/test_wheels.py",
            "tests/integration/isolation",
            "tests/integration/jobs",
            "tests/integration/node/test_dead_letter_targets.py",
            "tests/integration/node/test_early_retention.py",
            "tests/integration/node/test_queue_storage.py",
            "tests/integration/runtime",
            "tests/integration/sql",
            "tests/integration/transactions",
            "tests/security/cross_port",
            "tests/security/test_login_passwords.py",
        ),
    ),
    Proof(
        "cost",
        "finding a record in 10 GiB reads one interval; a clean start scans nothing; recovery",
        tests("tests/integration/storage"),
    ),
    Proof(
        "stops",
        "producer, consumer, worker and relay under asyncio's and anyio's cancellation, Ctrl-C and "
        "SIGTERM, also with a cleanup that raises: no input is lost, and none is a dead letter",
        tests("tests/acceptance/services/test_stops.py"),
    ),
    Proof(
        "time-bounds",
        "timeouts end their waits on time; a member that leaves hands over within 0.5 s; a full "
        "disk refuses within 1 s, and takes writes within 5 s of having room",
        tests(
            "tests/acceptance/test_growth.py",
            "tests/acceptance/test_nothing_lost.py::test_a_full_disk_refuses_reads_on_and_resumes",
            "tests/architecture/test_stopwatch.py",
            "tests/integration/http/test_protocol.py",
            "tests/integration/rpc/test_frozen.py",
            "tests/integration/runtime/test_member_processes.py",
            "tests/sim/kit/test_loop.py",
            "tests/unit/client/test_aio.py",
        ),
    ),
    *WITH_REAL_NODES,
    Proof(
        "last-release",
        "the last release's tests of its README, guides, examples and clients pass on this "
        "product, except for listed differences",
        tests("tests/compat/last_release"),
    ),
    Proof(
        "kafka-clients",
        "Java, franz-go, Sarama, kcat and Kafka's tools work on logd; Kafka 4.3.1 gives the same "
        "transcripts for them and for the clients of CI",
        tests("tests/compat/kafka_clients"),
    ),
    Proof(
        "kafka-histories",
        "seeded histories of writes, tombstones, transactions and idle periods give librdkafka, "
        "Java and kafka-go the same last values and end positions on logd, after a restore, and on "
        "Kafka 4.3.1, where kafka-go reads only the logs without empty batches",
        tests("tests/compat/test_kafka_histories.py"),
    ),
    Proof(
        "schema-import",
        "Avro, Protobuf and JSON records that MirrorMaker has copied from Kafka 4.3.1 decode after "
        "`logd schema import`; the source registry is a second logd node",
        tests("tests/compat/test_schema_move.py"),
    ),
    Proof(
        "nameko",
        "a Nameko service that calls another answers 30 concurrent calls",
        tests("tests/acceptance/test_nameko.py"),
    ),
    Proof(
        "celery",
        "Celery with retries, countdowns, rpc:// results and remote control, on classic and "
        "quorum queues, while each of three nodes is killed in turn",
        tests(
            "tests/acceptance/test_celery.py", "tests/integration/examples/test_rabbitmq_page.py"
        ),
    ),
    Proof(
        "policies",
        "seeded declarations and policies get the same answers from logd and from RabbitMQ 4, and "
        "their queues keep, refuse and dead-letter the same messages",
        tests("tests/acceptance/test_policy_twin.py"),
    ),
    Proof(
        "management",
        "Flower's broker page shows a queue's counts, also after the queue's node is killed; "
        "RabbitMQ 4 gives the same answers as the management API",
        tests("tests/acceptance/test_management_api.py"),
    ),
    Proof(
        "monitoring-tools",
        "Debian's Nagios checks and rabbitmqadmin 1 log in to a secured node, and read its queues, "
        "connections, channels and consumers",
        tests("tests/acceptance/test_monitoring_tools.py"),
    ),
    Proof(
        "rabbitmq-permissions",
        "RabbitMQ 4 imports logd's export of limited users, and answers their calls as logd does",
        tests("tests/acceptance/test_rabbitmq_permissions.py"),
    ),
    Proof(
        "forks",
        "Django under gunicorn --preload and Celery's prefork pool send through the clients of "
        "their parent; 1 000 forks beside a producer and a member lose and double nothing",
        tests("tests/integration/cli/test_forks.py"),
    ),
    Proof(
        "windows",
        "CPython for Windows under Wine, with a node on Linux: the README's examples, groups, "
        "transactions, TLS, workers, the commands, and the client's unit tests",
        tests("tests/compat/windows"),
    ),
    Proof(
        "backups",
        "a backup under load restores three secured nodes into one, and one into three; both "
        "commands continue after kill -9, and ten times the data needs the same memory",
        tests("tests/acceptance/test_backups.py", "tests/integration/backup"),
    ),
    Proof(
        "recovery-drill",
        "the manual's commands cure a deleted topic, a lost majority and a lost cluster on three "
        "secured nodes; four running applications handle every new record, or name their cure",
        tests("tests/acceptance/test_recovery_drill.py"),
    ),
    Proof(
        "continuous-backup",
        "three secured nodes under load, a backup every 10 s, 20 kills of it and 5 stalls of its "
        "bucket: the bucket alone restores all that was acknowledged before the last backup began",
        tests("tests/acceptance/test_continuous_backup.py"),
    ),
    Proof(
        "growth",
        "one node grows to three and to five under load, with one command each: nothing is lost "
        "or doubled, leaders are within 1.2 times the mean, and a producer's p99 within 3 times",
        tests("tests/acceptance/test_balance.py"),
    ),
    Proof(
        "cluster",
        "the demo on the three containers of cluster/docker-compose.yml, one of them killed",
        (sys.executable, "-m", "tools.cluster_test", "--must-run"),
    ),
    Proof(
        "kubernetes",
        "the pods of cluster/kubernetes, as plain processes, lose no write in a rolling update",
        tests("tests/integration/deploy/test_kubernetes.py"),
    ),
    Proof(
        "slow-replicas",
        "a record of 900 kB reaches three replicas over links of 1 Mbit/s, without an election",
        tests("tests/acceptance/test_distant_replicas.py"),
    ),
    Proof(
        "proxies",
        "clients work through nginx, HAProxy and Traefik, set up as in docs/operating/proxies.md",
        tests("tests/integration/deploy/test_proxies.py"),
    ),
    Proof(
        "install",
        "pip, pipx and uv install a working node and client from a Git URL and from wheels; an "
        "earlier installation is upgraded in place",
        tests("tests/integration/dist/test_installers.py"),
    ),
    Proof(
        "plugin",
        "two commands lead from an empty environment to a passing aiokafka test, and the pytest "
        "fixtures work under xdist",
        tests("tests/integration/node/test_served.py"),
    ),
    Proof(
        "macos",
        "on Linux without the calls that macOS lacks and without /proc: the demo, the fixture, "
        "three nodes with a failover, workers, and the tests of `make test`",
        tests("tests/compat/macos", mark="proof or not proof"),
    ),
    Proof(
        "floors",
        "node and client build and work with the oldest dependencies that they declare",
        tests("tests/integration/dist/test_floors.py"),
    ),
    Proof(
        "speed",
        "throughput and latency beside a bare gRPC stream of the same payloads",
        (sys.executable, "-m", "bench.alone"),
    ),
    *of_runs(
        "ten-runs",
        "`make test` and `make test-slow` pass ten times in a row, twice beside a busy core",
        # With CI set, a test that lacks a program fails. The figures of small tests are no proof's.
        ("env", "CI=1", "PROOF_FIGURES=", "make", "test", "test-slow"),
        runs=10,
    ),
)
