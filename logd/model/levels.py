"""Every cluster level, in order, named after what needs it.

The level is the metadata version that every node must read. Whatever the last release cannot read
needs a level above that release's, and a released number never changes.
See docs/internals/metadata.md.
"""

from __future__ import annotations

from typing import Final

#: Every release reads this level. It is the lowest that is written.
BASE_LEVEL: Final = 6

# Level 7 has no feature.

#: Classic groups and negative offsets.
CLASSIC_LEVEL: Final = 8
#: A process that reads this level keeps `kafka_address`; an older one ignores it.
KAFKA_ADDRESS_LEVEL: Final = 8

#: Users, rules and the security mode.
ACCESS_LEVEL: Final = 9

#: Topics that are queues, exchanges, bindings and queues in memory.
QUEUE_LEVEL: Final = 10

#: Delayed exchanges and the type of a queue.
DELAY_LEVEL: Final = 11
#: Every topic setting and value of Kafka 4, and users' topics that begin with `__`.
KAFKA_TOPICS_LEVEL: Final = 11
#: Batches above 8 MiB, and jobs above 1 MiB.
LARGE_LEVEL: Final = 11
#: Restoring a cluster. An older node would serve what is half restored.
RESTORE_LEVEL: Final = 11
#: Names in another virtual host than `/`.
VHOST_LEVEL: Final = 11

#: Schedules, flows, and the changes cancel, reschedule and throttle in the logs of queues.
FLOWS_LEVEL: Final = 12

#: Transaction markers and pending offsets.
TRANSACTIONS_LEVEL: Final = 13

#: The settings of consumer groups.
GROUP_CONFIG_LEVEL: Final = 14
#: Groups that mix classic members with others.
MIXED_LEVEL: Final = 14

#: Deduplication, changes to stored jobs, children at run time and more options of schedules.
CONTROLS_LEVEL: Final = 15

#: The schema registry.
SCHEMA_LEVEL: Final = 16

#: The eviction of sick nodes.
EVICTION_LEVEL: Final = 17
#: `SubjectConfigured.normalize`.
NORMALIZE_LEVEL: Final = 17
#: The setting `deletion.protection`.
PROTECTION_LEVEL: Final = 17
#: `NodeRemoved.replaced`.
VACANCY_LEVEL: Final = 17

#: Checkpoints of queues that are compact, and are appended a few parts at a time.
COMPACT_CHECKPOINTS_LEVEL: Final = 18
#: The setting `queue.consumer_timeout.ms`.
CONSUMER_TIMEOUT_LEVEL: Final = 18
#: The settings `queue.fair` and `queue.rate_per_key`.
FAIRNESS_LEVEL: Final = 18
#: Dead letters that reach their targets one by one. Nodes that read this level answer `AskRoom`.
LINES_LEVEL: Final = 18
#: The password hashes, tags and permissions of users, and definitions of virtual hosts.
PERMISSIONS_LEVEL: Final = 18
#: Policies, and the declared arguments of queues and exchanges.
POLICY_LEVEL: Final = 18
#: The setting `restore.source`, and queues that are frozen after a restore.
TOPIC_RESTORE_LEVEL: Final = 18
#: Large AMQP properties. An older node would deliver their trailer as a part of the body.
TRAILER_LEVEL: Final = 18

#: The setting `queue.kind`.
QUEUE_KIND_LEVEL: Final = 19
#: The originals of imported definitions.
ORIGINALS_LEVEL: Final = 19
#: Mirrored topics. An older node would take writes for them.
MIRROR_LEVEL: Final = 19

#: Rules for `Group:NAME`, and such groups of a member with a pattern.
GROUP_RULES_LEVEL: Final = 20
#: The setting `compression.enforced`. An older leader would ignore `compression.type`.
COMPRESSION_LEVEL: Final = 20
#: Quotas. Nodes that read this level answer `AskUse`.
QUOTA_LEVEL: Final = 20

#: `DefaultsChosen`. With this level's defaults, classic AMQP queues add no `x-delivery-count`.
DEFAULTS_LEVEL: Final = 21
#: Kafka's throttle rates of brokers.
THROTTLE_RATES_LEVEL: Final = 21

#: Tiered storage: its records, and the value `remote.storage.enable=true`.
TIER_LEVEL: Final = 22

#: Share groups and their settings. Nodes that read this level answer `KeepWindows`.
SHARE_LEVEL: Final = 23

#: The highest level, which this release's nodes report when they register.
METADATA_VERSION: Final = 23


def level_notice(before: int, after: int) -> str:
    """What a command says when the level has risen."""
    return (
        f"the cluster's level is raised to {after} from {before}: nodes cannot be rolled back to "
        f"a release below level {after}"
    )
