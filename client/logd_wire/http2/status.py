"""How a gRPC call ended."""

from __future__ import annotations

from enum import IntEnum
from typing import Final, NamedTuple

#: Trailer of a call that failed, with a serialized `logd.v1.Error`.
ERROR_TRAILER: Final = "logd-error-bin"


class Code(IntEnum):
    """The status codes of gRPC."""

    OK = 0
    CANCELLED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16


class Status(NamedTuple):
    """How a call ended."""

    code: Code
    details: str = ""
    #: The value of `ERROR_TRAILER`.
    error: bytes | None = None
    #: Whether the peer is known to have done nothing for the call.
    is_unseen: bool = False
    #: The HTTP status of a response that is not gRPC's. No node sends such a response.
    http_status: str = ""
