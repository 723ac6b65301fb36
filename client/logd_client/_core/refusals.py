"""Errors about who the client is, which no retry and no other node can cure."""

from __future__ import annotations

from logd_wire.errors import AuthError, ConfigError, LogdError


def is_refusal(error: LogdError) -> bool:
    """Whether the login or a right is missing, or the client itself withholds its password."""
    return isinstance(error, AuthError | ConfigError)
