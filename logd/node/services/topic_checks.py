"""Checks of the requests that create and alter topics, as far as they need no metadata."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from logd_wire.errors import ErrorCode, InvalidConfigError, error_for
from logd_wire.limits import PARTITIONS_PER_TOPIC_MAX

from logd.metadata.commands import PartitionReplicas
from logd.model.ids import NodeId
from logd.model.mirror_source import MIRROR_SETTINGS
from logd.model.restore_source import RESTORE_SOURCE
from logd.node import limits
from logd.node.checks import check_count

#: The number of each new partition, with the ids of its nodes, preferred leader first.
Assigned = Sequence[tuple[int, Sequence[int]]]


def checked_assignment(assignment: Assigned) -> tuple[PartitionReplicas, ...]:
    """Return the assignment for a command; the controller checks it against the cluster."""
    check_count("partitions", len(assignment), PARTITIONS_PER_TOPIC_MAX)
    for number, nodes in assignment:
        if number < 0 or not 1 <= len(nodes) <= limits.REPLICATION_FACTOR_MAX or min(nodes) < 0:
            raise error_for(
                ErrorCode.INVALID_REPLICATION_FACTOR,
                f"partition {number} cannot be assigned to the nodes {list(nodes[:8])}",
                hint=f"name 1 to {limits.REPLICATION_FACTOR_MAX} node ids for each new partition",
            )
    return tuple(PartitionReplicas(at, tuple(map(NodeId, nodes))) for at, nodes in assignment)


def check_partitions(partitions: int, most: int) -> None:
    if not 0 <= partitions <= most:
        raise error_for(
            ErrorCode.INVALID_PARTITIONS,
            f"a topic cannot have {partitions} partitions",
            hint=f"ask for 1 to {most} (limits.partitions_per_topic)",
        )


def check_replication_factor(replication_factor: int) -> None:
    if not -1 <= replication_factor <= limits.REPLICATION_FACTOR_MAX:
        raise error_for(
            ErrorCode.INVALID_REPLICATION_FACTOR,
            f"a topic cannot have {replication_factor} replicas",
            hint="ask for as many as there are nodes, or for 0, the default",
        )


def check_config(config: Mapping[str, str]) -> None:
    """Refuse oversized and reserved settings. The controller checks the others."""
    check_count("settings", len(config), limits.CONFIG_ENTRIES_MAX)
    for name, value in config.items():
        if len(name) > limits.CONFIG_KEY_CHARACTERS_MAX or not name.isprintable():
            raise InvalidConfigError(
                f"{name[:64]!a} is no setting",
                hint="docs/reference/settings.md lists every setting",
            )
        if name == RESTORE_SOURCE.name:
            raise InvalidConfigError(
                f"only `logd backup restore --topic` sets and removes {name}",
                hint="to give up a restore, delete its topic",
            )
        if name in MIRROR_SETTINGS:
            raise InvalidConfigError(
                f"only `logd mirror` sets and removes {name}",
                hint="`logd mirror finish` makes a mirrored topic writable",
            )
        if len(value) > limits.CONFIG_VALUE_CHARACTERS_MAX:
            raise InvalidConfigError(f"{name}: {len(value)} characters are too many")
