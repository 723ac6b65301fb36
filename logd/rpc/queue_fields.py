"""Which fields of `Queue.Change` and `Queue.Jobs` count for each action and state."""

from __future__ import annotations

from typing import Final

from google.protobuf.message import Message
from logd_proto.v1 import queue_pb2

from logd.node.client_warnings import Warnings

_ALWAYS: Final = ("queue", "partition", "action", "state")
_OF_ACTION: Final = {
    "announce": ("event",),
    "cancel": ("offsets",),
    "detach": ("offsets",),
    "discard": ("offsets", "states"),
    "discard_failed": ("offsets",),
    "measure": ("minutes",),
    "purge": ("states",),
    "purge_key": ("states", "key", "cursor"),
    "release": ("name", "offsets"),
    "report": ("report",),
    "reschedule": ("offsets", "delay_ms", "priority", "notes"),
    "retry": ("offsets", "states", "notes"),
    "throttle": ("delay_ms",),
    "unschedule": ("name",),
}
_OF_PAGE: Final = ("cursor", "limit", "skip")
_OF_STATE: Final = {
    "": ("id", "offset", "limit", "history", "until_end", "lines"),
    "children": ("offset", "cursor", "limit"),
    "holder": ("id", "limit"),
    "scheduled": ("id", *_OF_PAGE),
    "staged": ("offset", "cursor", "limit"),
    "stranded": ("limit",),
    "unreported": ("limit",),
}


def warn_of_unused_in_change(warn: Warnings, request: queue_pb2.ChangeQueueRequest) -> None:
    what = f"Queue.Change with the action {request.action[:32]!a}"
    _warn(warn, request, what, _OF_ACTION.get(request.action, ()))


def warn_of_unused_in_jobs(warn: Warnings, request: queue_pb2.JobsRequest) -> None:
    what = f"Queue.Jobs with the state {request.state[:32]!a}"
    _warn(warn, request, what, _OF_STATE.get(request.state, _OF_PAGE))


def _warn(warn: Warnings, request: Message, what: str, used: tuple[str, ...]) -> None:
    for field, _ in request.ListFields():
        if field.name not in _ALWAYS and field.name not in used:
            warn.once(f"the field {field.name} has no effect in {what}: see queue.proto")
