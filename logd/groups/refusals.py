"""Refusals that several parts of the groups' machine share."""

from __future__ import annotations

from logd_wire.errors import (
    ErrorCode,
    GroupNotEmptyError,
    InstanceIdError,
    InvalidGroupError,
    RebalanceError,
)
from logd_wire.words import counted


def unknown_member(member_id: str) -> RebalanceError:
    if not member_id:
        return RebalanceError(
            "the request names no member of the group",
            hint="while a group has members, only they commit: stop them, or use another group",
            code=ErrorCode.UNKNOWN_MEMBER,
        )
    return RebalanceError(
        f"the group has no member {member_id!r}",
        hint="it left, or was silent for longer than its session_timeout_ms, or took longer than"
        " its rebalance_timeout_ms to give partitions up: drop everything and join again",
        code=ErrorCode.UNKNOWN_MEMBER,
    )


def fenced(member_id: str, member_epoch: int) -> RebalanceError:
    return RebalanceError(
        f"member {member_id!r} is not in epoch {member_epoch}",
        hint="drop everything and join again",
        code=ErrorCode.FENCED_MEMBER_EPOCH,
    )


def full(group_id: str, members: int) -> InvalidGroupError:
    return InvalidGroupError(
        f"group {group_id!r} has {counted(members, 'member')}",
        hint="the node's groups.members_max is reached",
        code=ErrorCode.GROUP_FULL,
    )


def not_empty(group_id: str, members: int, noun: str = "member") -> GroupNotEmptyError:
    return GroupNotEmptyError(
        f"group {group_id!r} has {counted(members, noun)}",
        hint="stop them first; `logd group describe GROUP -m` names them",
        code=ErrorCode.GROUP_NOT_EMPTY,
    )


def rebalancing() -> RebalanceError:
    return RebalanceError(
        "the group is rebalancing", hint="join again", code=ErrorCode.REBALANCE_IN_PROGRESS
    )


def replaced(instance_id: str) -> InstanceIdError:
    return InstanceIdError(
        f"another consumer has joined as {instance_id!r}",
        hint="stop one of the two, or give it another group.instance.id",
        code=ErrorCode.FENCED_INSTANCE_ID,
    )


def outdated_position() -> RebalanceError:
    return RebalanceError(
        "the topic was deleted and created again since this member got its partitions",
        hint="abort the transaction; the next assignment begins at the start of the new topic",
        code=ErrorCode.ILLEGAL_GENERATION,
    )


def illegal_generation(current: int, said: int) -> RebalanceError:
    return RebalanceError(
        f"the group is in generation {current}, not {said}",
        hint="drop all partitions and join again",
        code=ErrorCode.ILLEGAL_GENERATION,
    )
