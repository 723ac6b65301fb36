"""Which fields of `Queue.Change` and `Queue.Jobs` count for each action and state."""

from __future__ import annotations

from typing import Final

from google.protobuf.message import Message
from logd_proto.v1 import queue_pb2
from logd_wire.errors import InvalidRequestError

_ALWAYS: Final = ("queue", "partition", "action", "state")
_OF_ACTION: Final = {
    "announce": ("event",),
    "cancel": ("offsets",),
    "detach": ("offsets",),
    "discard": ("offsets", "states"),
    "discard_failed": ("offsets",),
    "measure": ("minutes",),
    "pause": (),
    "prepare": (),
    "prepare_controls": (),
    "prepare_removal": (),
    "prepare_work": (),
    "purge": ("states",),
    "purge_key": ("states", "key", "cursor"),
    "release": ("name", "offsets"),
    "report": ("report",),
    "reschedule": ("offsets", "delay_ms", "priority", "notes"),
    "resume": (),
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


def refuse_unused_in_change(request: queue_pb2.ChangeQueueRequest) -> None:
    """An unknown action has its own refusal, which lists the known ones."""
    if (used := _OF_ACTION.get(request.action)) is not None:
        _refuse_others(request, f"Queue.Change with the action {request.action!a}", used)


def refuse_unused_in_jobs(request: queue_pb2.JobsRequest) -> None:
    what = f"Queue.Jobs with the state {request.state[:32]!a}"
    _refuse_others(request, what, _OF_STATE.get(request.state, _OF_PAGE))


def _refuse_others(request: Message, what: str, used: tuple[str, ...]) -> None:
    for field, value in request.ListFields():
        # Some encoders write every field, and a zero then asks for nothing.
        if value != 0 and field.name not in _ALWAYS and field.name not in used:
            raise InvalidRequestError(
                f"the field {field.name} has no effect in {what}",
                hint="leave it out; queue.proto says which fields belong together",
            )
