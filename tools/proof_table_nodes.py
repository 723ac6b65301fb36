"""The rows of `tools.proof_table` that put real nodes through faults, overload and upgrades."""

from __future__ import annotations

from tools.proof_rows import Proof, by_trial, of_nodes, of_trials, tests

WITH_REAL_NODES: tuple[Proof, ...] = (
    of_nodes(
        "one-node",
        "a node killed fifty times and without power twenty times: nothing acknowledged is lost",
        "test_nothing_lost.py",
    ),
    of_nodes(
        "three-nodes",
        "the controller killed twenty times; ten minutes of writing at the disk's limit cause no "
        "election",
        "test_quorum.py",
        "test_the_controller_is_killed",
        "test_all_nodes_are_killed_at_once",
        "test_the_controller_is_killed_twenty_times",
        "test_saturated_produce_costs_no_election",
    ),
    of_nodes(
        "overload",
        "ten minutes at three times the capacity of three nodes, on 300 connections to all ports: "
        "no node is fenced or evicted, no member or lease expires, nothing is refused or lost, "
        "memory stays within the budgets, and waits are normal 5 s later",
        "test_overload.py",
    ),
    of_nodes(
        "teams",
        "on three nodes with TLS and logins, one team retries an old password and uses up memory, "
        "the registry, inodes and disks, while a node is killed: another team's producer, group, "
        "worker and AMQP client see no error, and health names each cause",
        "test_teams.py",
    ),
    of_nodes(
        "racks",
        "six nodes in three racks lose each rack five times, while topics are created: no "
        "partition stops, and nothing acknowledged is lost",
        "test_racks.py",
    ),
    Proof(
        "quotas",
        "logd's producer, consumer and worker, librdkafka, pika, Celery and BullMQ at a stored "
        "quota, a memory quota and both rates, on one node and on three: accepted work finishes, "
        "a neighbour loses nothing, and draining ends the refusal",
        tests("tests/acceptance/quotas", mark="proof or not proof"),
        group="acceptance",
    ),
    of_nodes(
        "idle",
        "the CPU and memory of three idle nodes",
        "test_quorum.py",
        "test_three_idle_nodes_cost_little",
    ),
    of_trials(
        "kill",
        "300 partitions on three nodes, one or all of them killed: nothing is lost, and nobody "
        "waits for long; twenty times each, as all trials",
        "kill",
        "kill-controller",
        "kill-all",
    ),
    of_trials(
        "pause",
        "as trials-kill, with a node frozen for ten seconds",
        "pause",
        "pause-controller",
    ),
    of_trials(
        "cut",
        "as trials-kill, a node that cannot send, cannot receive, or neither",
        "cut",
        "cut-sends",
        "cut-receives",
    ),
    of_trials("power", "as trials-kill, all three nodes without power at once", "power-all"),
    of_trials("restart", "every node stopped in good order and started: no send fails", "restart"),
    *by_trial(
        of_nodes(
            "sick-trials",
            "one of three nodes has a slow, hung or full disk, a slow or lossy link, or almost no "
            "CPU, five times each: no write waits over 8 s, after 15 s 99 % take under 100 ms, "
            "and nothing is lost or doubled",
            "test_sick_nodes.py",
            "test_trial",
        ),
        trials=5,
    ),
    of_nodes(
        "sick-mixed",
        "streams, groups, transactions, jobs, Kafka's clients and AMQP go on through each of those "
        "faults, and lose nothing",
        "test_sick_nodes.py",
        "test_mixed_load",
    ),
    of_nodes(
        "sick-alarms",
        "ten minutes with syncs of 50 ms on all nodes evict nobody; a disk that alternates every "
        "20 s is evicted at most three times in ten minutes",
        "test_sick_nodes.py",
        "test_equally_slow_disks_evict_nobody",
        "test_an_alternating_disk_does_not_flap",
    ),
    of_nodes(
        "transfers",
        "leaderships handed over twenty times under load, and how long writes waited",
        "test_trials.py",
        "test_twenty_transfers",
    ),
    of_nodes("cuts", "a controller that is cut off serves nobody and is replaced", "test_cuts.py"),
    of_nodes(
        "chaos",
        "ten kinds of faults ten times each, then forty in a row: nothing is lost, every replica "
        "is the same",
        "test_chaos.py",
    ),
    *by_trial(
        of_nodes(
            "real-clients",
            "48 producers of librdkafka, Java and logd through kills, cuts and every command of "
            "`logd cluster`, in 21 seeds of two minutes: each acknowledged record is stored once, "
            "in order and at its offset, no aborted one is visible, and no send fails without a "
            "cause",
            "real_clients/test_seeds.py",
        ),
        trials=7,
    ),
    of_nodes(
        "real-clients-tiered",
        "as real-clients, in two seeds, with topics whose nodes keep 15 seconds and a real S3 "
        "server the rest",
        "real_clients/test_seeds.py",
        "test_tiered_topics",
    ),
    of_nodes(
        "first-batches",
        "new librdkafka producers write to new topics while the leaders move: each first batch is "
        "stored once, and before the later ones",
        "real_clients/test_first_batches.py",
    ),
    of_nodes(
        "soak",
        "three secured nodes serve every kind of work for two hours, with a kill every three "
        "minutes and a sick disk every nine: nothing acknowledged is lost, their continuous backup "
        "restores, and their resources are level in the second hour. The work includes small "
        "requests on the compiled path, a compressed topic, quotas, tokens, two groups that tail "
        "200 partitions, a tiered topic on MinIO, and a share group with dead letters",
        "test_soak.py",
    ),
    of_nodes(
        "aged-data",
        "three nodes serve producers, groups and replays on the data of six earlier boots, while "
        "each is killed in turn; retention and compaction take only what is due",
        "test_aged_data.py",
    ),
    of_nodes(
        "members",
        "members of a group that die, freeze, come and go, and their coordinator too: nothing is "
        "skipped, nobody waits for long",
        "test_groups.py",
    ),
    of_nodes(
        "upgrade",
        "three nodes of each earlier release upgraded one by one under load and taken back: no "
        "send fails, nothing is lost; snapshots cross releases; queues and schemas wait for the "
        "last old node, and a raised level keeps old nodes out",
        "test_upgrade.py",
    ),
    of_nodes(
        "upgrade-kills",
        "three nodes of 0.3.0 and of 0.5.0 killed and upgraded, taken back and upgraded under "
        "load, with recovery points and compaction: nothing is lost or doubled",
        "test_upgrade_kills.py",
    ),
    of_nodes(
        "securing",
        "three open nodes secured under load: no send fails, nothing is lost; the slowest send of "
        "each step beside that of plain rolling restarts",
        "test_securing.py",
    ),
    of_nodes(
        "keycloak",
        "the guide to identity providers with a real Keycloak: Java, confluent-kafka, pika and "
        "logd's clients lose nothing in five minutes with tokens of 30 s, a key rotation, an "
        "outage of the issuer and a killed node; a browser signs in to the console",
        "keycloak/test_guide.py",
    ),
    of_nodes(
        "two-issuers",
        "a real kube-apiserver with its default rights and a real Keycloak serve three nodes: a "
        "service account produces, a person reads its records in the console, another service "
        "account makes a backup, and both issuers' tokens log in after a restart without them",
        "keycloak/test_kubernetes.py",
    ),
    Proof(
        "secured-clients",
        "Kafka's clients, grpcurl and openssl with the right login and with each mistake; the "
        "commands of docs/operating/securing.md on the secured compose file's services, "
        "as plain processes",
        tests("tests/security/test_real_clients.py", "tests/security/test_secure_compose.py"),
    ),
    of_nodes(
        "queue-kills",
        "200 kills of a queue's leaders and workers under load: no acknowledged job is lost, and "
        "none runs twice whose worker lived",
        "test_queue_kills.py",
    ),
    of_nodes(
        "flow-kills",
        "100 kills of leaders under schedules of one second and flows of 1 000 children: one job "
        "for each tick that had a leader, and each parent runs once with all results",
        "test_flow_kills.py",
    ),
    of_nodes(
        "transaction-kills",
        "a group copies 10^6 records in transactions through 960 kills of copiers, 40 of nodes, "
        "and commits up to 60 s late: none is doubled, missing or out of order",
        "test_transaction_kills.py",
    ),
    of_nodes(
        "transaction-upgrade",
        "three nodes of commit `3738dc2a` upgraded, taken back and upgraded under load: no send "
        "fails, and transactions are refused with the old nodes' names until the last has gone",
        "test_transaction_upgrade.py",
    ),
    of_nodes(
        "transaction-failover",
        "the coordinator of 100 000 transactional ids killed six times: an open transaction is "
        "committed within 3 s of each kill",
        "test_transaction_failover.py",
    ),
    of_nodes(
        "queue-burst",
        "10 000 jobs a second for 10 s into a queue limited to 500: no send fails, and each job "
        "runs once",
        "test_queue_burst.py",
    ),
    of_nodes(
        "queue-memory",
        "under a memory limit of 512 MiB, a sender that never stops is refused, the node lives and "
        "restarts, and every accepted job runs once",
        "test_queue_memory.py",
    ),
    of_nodes(
        "amqp-kills",
        "200 kills under pika's clients: no confirmed message is lost, none comes again after its "
        "ack is committed or without `redelivered`, and each dead letter arrives once",
        "test_amqp_kills.py",
    ),
    of_nodes(
        "rabbitmq-move",
        "the guide's commands move a real RabbitMQ 4 with 100 000 messages to three secured nodes "
        "and back: a pika and a Celery application change only their address, and lose nothing",
        "test_rabbitmq_move.py",
    ),
    of_nodes(
        "mirror",
        "the guide's commands move a secured Kafka 4.3.1 to three secured nodes under load, with "
        "20 kills of the mirror and 4 of leaders: every committed record is at its offset, and no "
        "aborted one is visible; a truncated, trimmed or re-created source stops only that topic",
        "mirror_guide/test_from_kafka.py",
    ),
    of_nodes(
        "mirror-applications",
        "Java and Python groups, Quix Streams and Spark stop midway on Kafka 4.3.1, and resume on "
        "three nodes after `logd mirror`: nothing is skipped or repeated",
        "test_mirror_applications.py",
    ),
    of_nodes(
        "mirror-streams",
        "Kafka Streams 4.3.1 with repartition topics moves by the guide after ten minutes of "
        "mirroring, with and without `exactly_once_v2`: every count is exact",
        "mirror_guide/test_streams.py",
    ),
    of_nodes(
        "schemas",
        "20 clients register schemas at three nodes under 20 kills of the controller: every "
        "answered id resolves to its schema on every node, and no incompatible version gets in",
        "test_schemas.py",
    ),
    of_nodes(
        "large-messages",
        "20 clients send and read 16 MiB each within the budgets, on every port; one byte too many "
        "is refused; 64 MiB pass three nodes without an election, and survive their kill",
        "test_large_messages.py",
    ),
    of_nodes(
        "kafka-failover",
        "leader and coordinator killed 20 times under Kafka clients: nothing lost or doubled, no "
        "rebalance; a member of each library follows a failover",
        "test_kafka_failover.py",
    ),
    of_nodes(
        "share-upgrade",
        "a share consumer waits while one node of 0.5.0 is left, and then gets records",
        "test_share_upgrade.py",
    ),
    of_nodes(
        "share-kills",
        "eight of Java's share consumers on three nodes through 20 kills of nodes and members: "
        "every record is delivered, and none again after its acknowledgement was confirmed",
        "test_share_kills.py",
    ),
    of_nodes(
        "kafka-migration",
        "eager, static and transactional members change their group protocol and back under load, "
        "and the coordinator is killed: each record is read once",
        "test_kafka_migration.py",
    ),
)
