"""Errors about who the client is, which no retry and no other node can cure."""

from __future__ import annotations

import re

from logd_wire.acl_commands import allowing_hint
from logd_wire.errors import AuthError, ConfigError, LogdError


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
