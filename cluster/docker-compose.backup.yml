# Adds a continuous backup to docker-compose.secure.yml. docs/operating/backups.md has the steps:
#
#   docker compose -f cluster/docker-compose.secure.yml -f cluster/docker-compose.backup.yml up --wait

services:
  backup:
    image: ${LOGD_IMAGE:-logd:local}
    pull_policy: never
    restart: unless-stopped
    init: true
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    command:
      - backup
      - create
      - ${LOGD_BACKUP_TARGET:?set it to s3://BUCKET/PREFIX}
      - --every=60s
      - --admin=0.0.0.0:7180
    # The AWS_* variables, and a super user in LOGD_SASL_USERNAME and LOGD_SASL_PASSWORD.
    env_file: [secrets/backup.env]
    environment:
      LOGD_BOOTSTRAP: node1:7171,node2:7171,node3:7171
      LOGD_SSL_CAFILE: /etc/logd/ca.pem
    volumes: ["init-keys:/etc/logd:ro"]
    healthcheck:
      test:
        - CMD
        - python3
        - -c
        - |
          import http.client, sys
          backup = http.client.HTTPConnection("127.0.0.1:7180")
          backup.request("GET", "/readyz")
          sys.exit(backup.getresponse().status != 200)
      # The first run copies everything.
      start_period: 1h
    depends_on:
      keys: {condition: service_completed_successfully}
