"""The groups' machine: members of consumer groups, what each may hold, and committed offsets.

States, events and effects. The truth about a group is its log (`records`); `Groups` (in `machine`)
holds the state that comes of it. `replay` alone changes that state. Handlers judge a request or the
time against it and return a `Decision`: records for the log and a reply for later; besides that
they touch volatile timers only (`watches`). The caller appends the records, replays them at once,
and gives the reply when the log has committed them and all before them. When an append fails or
the leadership ends, the object is thrown away and another one is made from the log.

    Heartbeat       join, stay, say what was given up, leave      `heartbeat`
    Commit          store offsets                                 `commit`
    marker          end the pending offsets of a transaction      `end_transaction`
    topics changed  new targets where they matter                 `topics_changed`
    time            sessions, rebalance timeouts, expiry          `tick`, `next_deadline_ms`
    operators       delete a group or offsets                     `delete_group`, `delete_offsets`

Epochs. Group, members and their steps draw their epochs from one counter of the group, so no epoch
is ever given twice. The *group epoch* changes with members, subscriptions and topics; the *target
assignment* is made for it in the same decision. A *member epoch* changes with every change of what
that member may hold or reads, and not with those of others: whoever keeps what it has notices
nothing. `reconcile` says how a member goes from what it holds to its target, and why a heartbeat
that is lost, late or doubled does no harm.

Commits. A member's commit counts in its newest epoch alone, which ends with what it holds. A member
that has given a partition up cannot commit it once another one has it. Within an epoch commits may
be counted (`Commit.sequence`), so that a late one takes nothing back. While a group has no members
anybody may commit.
A Kafka member may name an earlier epoch for partitions that it holds (`Committer._judged_epoch`).

Transactions. A commit in a transaction is checked like any other, but one that names no member is
taken though the group has members. Its offsets are pending (`pending`) until a marker makes them
offsets or forgets them. Of the commits of a partition that take effect, the last one made counts.

`classic` describes members of Kafka's classic protocol, alone and in a *mixed* group with these.
`share` describes share groups. An id names a group of one kind at a time.

state       `group`, `offset_table`
decisions   `heartbeat_handler`, `membership`, `mirrored`, `offsets`, `recreations`, `rewinds`,
            `upkeep`
checks      `heartbeats`, `refusals`
assignment  `subscriptions`, `assignors`, `levelling`
values      `requests`, `descriptions`, `settings`, `share_records`
"""

from __future__ import annotations

from logd.groups.machine import Groups
from logd.groups.offsets import Ends, Outcomes
from logd.groups.records import (
    CurrentMember,
    Forgotten,
    GroupRecord,
    OffsetCommitted,
    OffsetKey,
    Partitions,
    PendingKey,
    TargetMember,
)
from logd.groups.requests import (
    JOINING,
    LEAVING_STATIC,
    Commit,
    Decision,
    FetchOffsets,
    GroupDescription,
    GroupListing,
    Heartbeat,
    HeartbeatReply,
    InTransaction,
    MemberDescription,
    OffsetToCommit,
    StableOffsets,
)
from logd.groups.settings import GroupSettings
from logd.groups.subscriptions import Topics, TopicView

__all__ = [
    "JOINING",
    "LEAVING_STATIC",
    "Commit",
    "CurrentMember",
    "Decision",
    "Ends",
    "FetchOffsets",
    "Forgotten",
    "GroupDescription",
    "GroupListing",
    "GroupRecord",
    "GroupSettings",
    "Groups",
    "Heartbeat",
    "HeartbeatReply",
    "InTransaction",
    "MemberDescription",
    "OffsetCommitted",
    "OffsetKey",
    "OffsetToCommit",
    "Outcomes",
    "Partitions",
    "PendingKey",
    "StableOffsets",
    "TargetMember",
    "TopicView",
    "Topics",
]
