"""The errors that only share groups have. Kafka's port gives each its own code."""

from __future__ import annotations

from logd_wire.errors import ErrorCode, InvalidGroupError, InvalidRequestError


class GroupTypeError(InvalidGroupError):
    """A consumer group is used as a share group, or the reverse."""

    code = ErrorCode.INCONSISTENT_GROUP_PROTOCOL


class RecordStateError(InvalidRequestError):
    """A member acknowledges a record that it does not hold."""


class SessionNotFoundError(InvalidRequestError):
    """A request continues a share session that this node does not have."""


class SessionEpochError(InvalidRequestError):
    """A request does not follow the previous one of its share session."""


class SessionLimitError(InvalidRequestError):
    """A node has no room for another share session."""


def is_share_group(group_id: str) -> GroupTypeError:
    return GroupTypeError(
        f"group {group_id!r} is a share group, which only share consumers can use",
        hint="use another group id, or delete the group",
    )


def is_consumer_group(group_id: str) -> GroupTypeError:
    return GroupTypeError(
        f"group {group_id!r} is a consumer group, and not a share group",
        hint="use another group id, or delete the group",
    )
