"""How a call ended, and `logd.v1.Error`, turned into the exceptions that they stand for."""

from __future__ import annotations

import contextlib
from typing import Final

from google.protobuf.message import DecodeError
from logd_proto.v1 import common_pb2
from logd_wire.errors import (
    ErrorCode,
    LogdError,
    NetworkError,
    NotLeaderError,
    TimeoutError,
    error_for,
)
from logd_wire.http2.status import Code, Status
from logd_wire.words import printable

#: Services and single calls that an earlier release lacks, and what they are about.
_LATER_SERVICES: Final = {
    "/logd.v1.Access": "users and rights",
    "/logd.v1.Transaction": "transactions",
    "/logd.v1.Admin/ListClients": "list of clients",
    "/logd.v1.Admin/RouteMessage": "call that routes a message",
    "/logd.v1.Admin/PublishMessage": "call that publishes a message",
    "/logd.v1.Admin/AskRegistry": "schema registry",
}


def from_proto(message: common_pb2.Error, *, broker: str | None) -> LogdError:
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


def from_trailer(data: bytes, *, broker: str | None) -> LogdError:
    """Return the exception inside of the trailer of a failed call."""
    return from_proto(common_pb2.Error.FromString(data), broker=broker)


def translate(status: Status, address: str, method: str) -> LogdError:
    """The node's own error where there is one; else what happened to the connection."""
    if status.error is not None:
        with contextlib.suppress(DecodeError):
            return from_trailer(status.error, broker=address)
    details = printable(status.details) or status.code.name
    if status.code is Code.DEADLINE_EXCEEDED:
        return TimeoutError(f"no answer to {method} in time", broker=address)
    subject = _LATER_SERVICES.get(method) or _LATER_SERVICES.get(method.rpartition("/")[0])
    if status.code is Code.UNIMPLEMENTED and subject is not None:
        return LogdError(
            f"this node's release has no {subject}",
            hint="upgrade every node first",
            broker=address,
            code=ErrorCode.UNSUPPORTED_VERSION,
        )
    if status.code is Code.UNIMPLEMENTED:
        return NetworkError(
            f"what answers there does not know {method}",
            hint="that is not a logd port",
            broker=address,
            retriable=False,
        )
    if status.code is Code.RESOURCE_EXHAUSTED:
        return NetworkError(f"{method}: {details}", broker=address, retriable=False)
    return NetworkError(f"connection lost in {method}: {details}", broker=address)
