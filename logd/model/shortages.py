"""The things that teams share, by the names under which health reports them as used up."""

from __future__ import annotations

from typing import Final, NamedTuple

from logd.model.quotas import QUOTA_NEAR, QUOTA_REACHED
from logd.model.tier_settings import TIER_UNREACHABLE


class Shortage(NamedTuple):
    """The words for one shared thing that is used up."""

    title: str
    #: The arguments of the command that shows its holders, and of the one that makes room.
    listing: str
    cure: str


_MEMORY_QUEUES: Final = "queue list --in-memory"
_DELETE_SUBJECT: Final = "schema delete SUBJECT --permanent"

SHARED: Final = {
    "message_memory_full": Shortage(
        "Queues in memory refuse messages", _MEMORY_QUEUES, "queue purge QUEUE"
    ),
    "partitions_full": Shortage(
        "A disk has hardly any room for new partitions", "topic list", "topic delete TOPIC"
    ),
    "inodes_full": Shortage("A disk runs out of inodes", "topic list", "topic delete TOPIC"),
    "registry_full": Shortage("The schema registry is full", "schema list", _DELETE_SUBJECT),
    "subjects_full": Shortage("There are too many subjects", "schema list", _DELETE_SUBJECT),
    "memory_queues_full": Shortage(
        "There are too many queues in memory", _MEMORY_QUEUES, "queue delete QUEUE"
    ),
    "exchanges_full": Shortage(
        "There are too many exchanges", "exchange list", "exchange delete EXCHANGE"
    ),
    "bindings_full": Shortage("There are too many bindings", "exchange list", "queue delete QUEUE"),
    "transactional_ids_full": Shortage(
        "There are too many transactional ids", "transaction list", "transaction forget PREFIX"
    ),
    "classic_groups_full": Shortage(
        "Classic groups have used up their memory",
        "group list",
        "acl deny USER --group 'PREFIX*'",
    ),
    "group_settings_full": Shortage(
        "Too many groups have settings", "group list", "group config GROUP --delete-config NAME"
    ),
}

#: These leave a node healthy: no stranger, other service or single team may hold up an upgrade.
ADVICE: Final = (
    "logins_refused",
    "issuer_unreachable",
    TIER_UNREACHABLE,
    QUOTA_NEAR,
    QUOTA_REACHED,
    *SHARED,
)
