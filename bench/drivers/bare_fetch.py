"""Fetches on Kafka's port without a client, whose pauses and empty fetches would vary the cost."""

from __future__ import annotations

import socket
import struct
from collections.abc import Callable
from contextlib import ExitStack

from confluent_kafka import Producer

from bench.drivers.worker import STALLED_SECONDS
from bench.task import Task
from logd.cli.benchmark.events import events

#: So many everyday records on 12 partitions fit into one response.
_STORED = 12_000


def fetcher(task: Task, stack: ExitStack, batch_records: int = _STORED) -> Callable[[], None]:
    """Fill the topic. The function fetches all of it again and again, for `task.records`."""
    records = events(_STORED)
    producer = Producer(
        {"bootstrap.servers": task.address, "linger.ms": 1_000, "batch.num.messages": batch_records}
    )
    for key, value, headers in records:
        producer.produce(task.topic, value, key, headers=[*headers])
    producer.flush()
    size_min, request = sum(len(key) + len(value) for key, value, _ in records), _request(task)
    host, _, port = task.address.rpartition(":")
    link = stack.enter_context(socket.create_connection((host, int(port)), STALLED_SECONDS))
    responses = stack.enter_context(link.makefile("rb"))

    def fetch() -> None:
        for _ in range(task.records // _STORED):
            link.sendall(request)
            if len(responses.read(int.from_bytes(responses.read(4)))) < size_min:
                raise RuntimeError("a response lacks records")

    return fetch


def _request(task: Task) -> bytes:
    """A Fetch of version 4, for each partition from its start, with the usual limits."""
    topic = task.topic.encode()
    header = struct.pack(">hhih", 1, 4, 0, 0)
    terms = struct.pack(">iiiib", -1, 500, 1, 50 * 2**20, 1)
    topics = struct.pack(f">ih{len(topic)}si", 1, len(topic), topic, task.partitions)
    places = b"".join(struct.pack(">iqi", number, 0, 2**20) for number in range(task.partitions))
    frame = header + terms + topics + places
    return len(frame).to_bytes(4) + frame
