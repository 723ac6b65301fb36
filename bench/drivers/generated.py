"""`Append` and `Read`, called as a client that protoc has generated calls them."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from itertools import cycle
from typing import Any, Final

import grpc
from logd_proto.v1 import common_pb2, log_pb2

from bench.task import Task
from logd.cli.benchmark.events import events

_STORED: Final = 10_000


def _method(task: Task, stack: ExitStack, name: str) -> Any:
    request, response = (getattr(log_pb2, name + kind) for kind in ("Request", "Response"))
    channel = stack.enter_context(grpc.insecure_channel(task.address))
    return channel.unary_unary(
        f"/logd.v1.Log/{name}", request.SerializeToString, response.FromString
    )


def appender(task: Task, stack: ExitStack, count: int) -> Callable[[], object]:
    """Each call appends so many records."""
    request = log_pb2.AppendRequest(topic=task.topic, partition=0)
    for key, value, headers in events(count):
        named = [common_pb2.Header(key=name, value=text) for name, text in headers]
        request.records.add(key=key.encode(), value=value, headers=named)
    append = _method(task, stack, "Append")
    return lambda: append(request)


def reader(task: Task, stack: ExitStack, count: int) -> Callable[[], None]:
    """Each call reads so many records of a topic that is filled first."""
    fill = appender(task, stack, 100)
    for _ in range(_STORED // 100):
        fill()
    read, offsets = _method(task, stack, "Read"), cycle(range(0, _STORED, count))

    def call() -> None:
        request = log_pb2.ReadRequest(topic=task.topic, offset=next(offsets), max_records=count)
        if len(read(request).records) != count:
            raise RuntimeError("a read has returned too few records")

    return call
