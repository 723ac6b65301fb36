"""Decisions about the cluster's level: the highest version that its records may have.

Every decision passes `within_level`, so a record type only declares its `version`, and a setting
its `level`. The first decision that needs more than the cluster's level raises it, or is refused.
See docs/internals/metadata.md.
"""

from __future__ import annotations

from typing import Final, TypeVar

from logd_wire.errors import ErrorCode, LogdError

from logd.metadata.commands import ClusterLevel, Outcome, RaiseLevel
from logd.metadata.image import ClusterImage, NodeImage
from logd.metadata.records import (
    GroupConfigured,
    LevelRaised,
    MemoryQueueDeclared,
    MetadataRecord,
    TopicConfigured,
    TopicCreated,
    VotersChanged,
)
from logd.metadata.topic_levels import level_of_settings
from logd.model.ids import NodeId
from logd.model.levels import METADATA_VERSION

R = TypeVar("R")
_WITH_SETTINGS: Final = (TopicCreated, TopicConfigured, MemoryQueueDeclared, GroupConfigured)


def raise_level(image: ClusterImage, command: RaiseLevel) -> Outcome[ClusterLevel]:
    """Ask for a level that some node knows; `within_level` checks that all do."""
    if command.level <= image.level:
        return Outcome((), ClusterLevel(image.level))
    highest = max([METADATA_VERSION, *(node.reads for node in image.nodes.values())])
    if command.level > highest:
        raise _unsupported(
            f"no release in this cluster has level {command.level}: the highest is {highest}",
            "check the number; `logd cluster level` shows the level that each node supports",
        )
    return Outcome((LevelRaised(command.level),), ClusterLevel(command.level))


def within_level(image: ClusterImage, outcome: Outcome[R]) -> Outcome[R]:
    """Return the outcome, beginning with `LevelRaised` if its records need a higher level.

    Raises LogdError (UNSUPPORTED_VERSION) that names the nodes that may not read them.
    """
    needed = max(map(_level_of, outcome.records), default=image.level)
    if needed <= image.level:
        return outcome
    obstacles = [
        obstacle for _, node in sorted(image.nodes.items()) if (obstacle := _obstacle(node, needed))
    ]
    if obstacles:
        remedy = (
            f"run a release that reads metadata version {needed} on these nodes, or remove them"
            if any(node.reads < needed for node in image.nodes.values())
            else "start these nodes, or remove them if they are gone for good"
        )
        raise _unsupported(
            f"this needs cluster level {needed}, and the cluster is at {image.level}: "
            + "; ".join(obstacles),
            f"{remedy}; `logd cluster level` lists all nodes",
        )
    first = outcome.records[0]
    assert not isinstance(first, VotersChanged), "it is alone in its entry: RaiseLevel comes first"
    others = outcome.records[1:] if isinstance(first, LevelRaised) else outcome.records
    return Outcome((LevelRaised(needed), *others), outcome.reply)


def _level_of(record: MetadataRecord) -> int:
    if isinstance(record, _WITH_SETTINGS):
        return max(record.version, level_of_settings(record.overrides))
    return record.version


def can_reach(image: ClusterImage, level: int) -> bool:
    """Whether the cluster has this level, or a decision could raise it that far."""
    return image.level >= level or not any(_obstacle(node, level) for node in image.nodes.values())


def _obstacle(node: NodeImage, level: int) -> str | None:
    if node.reads < level:
        return f"node {node.node_id} reads metadata versions up to {node.reads}"
    if node.fenced:
        return f"node {node.node_id} is out of service and may come back with an older release"
    return None


def check_reads_level(image: ClusterImage, node: NodeImage) -> None:
    """Raise LogdError (UNSUPPORTED_VERSION) for a node that is too old to register."""
    if node.reads < image.level:
        raise _unsupported(
            f"node {node.node_id} reads metadata versions up to {node.reads}, and the cluster is "
            f"at level {image.level}",
            "upgrade logd on this node; the level of a cluster cannot be lowered",
        )


def controller_too_old(
    image: ClusterImage, controller_id: NodeId | None, lacks: str = "this command"
) -> LogdError:
    """Return the refusal of a command that the controller's release does not have."""
    who = "the controller" if controller_id is None else f"the controller, node {controller_id},"
    lacking = "".join(
        f"; node {node_id} has not registered metadata version {METADATA_VERSION}"
        for node_id, node in sorted(image.nodes.items())
        if node.reads < METADATA_VERSION and node_id != controller_id
    )
    return _unsupported(
        f"{who} runs an older release that does not have {lacks}{lacking}",
        "upgrade all nodes; upgraded nodes register their version once the controller is upgraded",
    )


def _unsupported(message: str, hint: str) -> LogdError:
    return LogdError(message, hint=hint, code=ErrorCode.UNSUPPORTED_VERSION, retriable=False)
