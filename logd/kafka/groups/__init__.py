"""The APIs of consumer groups and share groups.

coordinator    FindCoordinator, and the error codes of all these APIs
classic        JoinGroup, SyncGroup, Heartbeat, LeaveGroup
consumer       ConsumerGroupHeartbeat, ConsumerGroupDescribe (KIP-848)
offsets        OffsetCommit, OffsetFetch, OffsetDelete
admin          ListGroups, DescribeGroups, DeleteGroups
share_members  ShareGroupHeartbeat, ShareGroupDescribe (KIP-932)
share_fetch    ShareFetch, ShareAcknowledge
share_offsets  DescribeShareGroupOffsets, AlterShareGroupOffsets, DeleteShareGroupOffsets
members        members in Kafka's terms
removals       the last commit of a removed member

`hidden_heartbeats` keeps members alive behind slowed writes.
"""

from __future__ import annotations

from typing import Final

from logd.kafka.groups import (
    admin,
    classic,
    consumer,
    coordinator,
    offsets,
    share_fetch,
    share_members,
    share_offsets,
)

APIS: Final = (
    coordinator.APIS
    | classic.APIS
    | consumer.APIS
    | offsets.APIS
    | admin.APIS
    | share_members.APIS
    | share_fetch.APIS
    | share_offsets.APIS
)
