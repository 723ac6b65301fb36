"""Errors about who the client is, which no retry and no other node can cure."""

from __future__ import annotations

import re

from logd_proto.v1 import common_pb2
from logd_wire.acl_commands import allowing_hint
from logd_wire.errors import AuthError, ConfigError, LogdError, NotLeaderError, error_for


def is_refusal(error: LogdError) -> bool:
    """Whether the login or a right is missing, or the client itself withholds its password."""
    return isinstance(error, AuthError | ConfigError)


def as_refusal_to(operation: str, topic: str, error: LogdError) -> LogdError:
    """Name the right that READ or WRITE needs, where a step before it was refused.

    That right brings metadata and a producer id with it. Allowing only the step would lead to the
    next refusal. Any other error is returned as it is.
    """
    step = re.match("User:(.+) may not (DESCRIBE topic|IDEMPOTENT_WRITE) ", error.message)
    if step is None or not isinstance(error, AuthError):
        return error
    named = forbidden(step[1], operation, topic)
    if "`logd acl remove " in error.hint:
        # A rule denies the step, and no other rule would help.
        named.hint = error.hint
    named.broker, named.__cause__ = error.broker, error
    return named


def forbidden(user: str, operation: str, topic: str) -> AuthError:
    """`user` may not READ or WRITE `topic`."""
    role = "--producer" if operation == "WRITE" else "--consumer"
    return AuthError(
        f"User:{user} may not {operation} topic {topic}",
        hint=allowing_hint(f"User:{user}", [role], topic),
    )


def from_proto(message: common_pb2.Error, *, broker: str | None = None) -> LogdError:
    """Return the exception; `broker` is the address that sent it."""
    error = error_for(
        message.code,
        message.message,
        hint=message.hint,
        broker=broker,
        retriable=message.retriable,
        next_offset=message.next_offset,
    )
    if isinstance(error, NotLeaderError) and message.HasField("leader"):
        error.leader_id = message.leader.leader_id
        error.leader_epoch = message.leader.leader_epoch
        error.leader_address = message.leader.address
    return error
