"""Refusals that several parts of the groups' machine share."""

from __future__ import annotations

from logd_wire.errors import ErrorCode, GroupNotEmptyError, InvalidGroupError, RebalanceError
from logd_wire.words import counted


def unknown_member(member_id: str) -> RebalanceError:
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
