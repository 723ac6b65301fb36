"""One round of one client. Both have their defaults, and produce idempotently."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from contextlib import closing

import confluent_kafka
from logd_client import Consumer, Producer

from bench.runs import RunError

RECORD_BYTES = 10_000
_COMMITS = 3
_PATIENCE_S = 120.0


def of_logd(address: str, topic: str, records: int, _partitions: int) -> dict[str, float]:
    with Producer(address) as producer:
        produce = _produce(
            lambda key, value: producer.send(topic, value, key=key), producer.flush, records
        )

    def reader(group: str | None) -> Consumer[bytes, bytes]:
        return Consumer(
            topic, bootstrap_servers=address, group_id=group, auto_offset_reset="earliest"
        )

    def poll() -> int:
        return sum(map(len, consumer.getmany(timeout=0.1).values()))

    began = time.monotonic()
    with reader(None) as consumer:
        consume = _consume(poll, records + 1, began)
    with reader(topic) as consumer:
        commit = _longest_commit(
            lambda: int(consumer.getone(timeout=_PATIENCE_S) is not None), consumer.commit
        )
    return {"produce": produce, "consume": consume, "commit": commit}


def of_confluent(address: str, topic: str, records: int, partitions: int) -> dict[str, float]:
    common = {"bootstrap.servers": address, "log_level": 0}
    producer = confluent_kafka.Producer({**common, "enable.idempotence": True})
    produce = _produce(
        lambda key, value: producer.produce(topic, value, key),
        lambda: producer.flush(_PATIENCE_S),
        records,
    )

    def reader() -> closing[confluent_kafka.Consumer]:
        made = confluent_kafka.Consumer({**common, "group.id": topic, "enable.auto.commit": False})
        start = confluent_kafka.OFFSET_BEGINNING
        made.assign([confluent_kafka.TopicPartition(topic, n, start) for n in range(partitions)])
        return closing(made)

    def poll() -> int:
        message = consumer.poll(0.1)
        return int(message is not None and message.error() is None)

    began = time.monotonic()
    with reader() as consumer:
        consume = _consume(poll, records + 1, began)
    with reader() as consumer:
        commit = _longest_commit(poll, lambda: consumer.commit(asynchronous=False))
    return {"produce": produce, "consume": consume, "commit": commit}


def _produce(
    send: Callable[[bytes, bytes], object], flush: Callable[[], object], records: int
) -> float:
    """MB a second. One record before them makes the connections."""
    values = [os.urandom(RECORD_BYTES) for _ in range(records)]
    send(b"first", values[0])
    flush()
    began = time.monotonic()
    for value in values:
        send(value[:8], value)
    flush()
    return records * RECORD_BYTES / 1e6 / (time.monotonic() - began)


def _consume(poll: Callable[[], int], records: int, began: float) -> float:
    """MB a second since `began`."""
    left = records
    while left > 0:
        left -= poll()
        if time.monotonic() - began > _PATIENCE_S:
            raise RunError(f"{left} of {records} records did not arrive")
    return records * RECORD_BYTES / 1e6 / (time.monotonic() - began)


def _longest_commit(poll: Callable[[], int], commit: Callable[[], object]) -> float:
    """In seconds, after each of the first records, while the others are under way."""
    longest = 0.0
    for _ in range(_COMMITS):
        _consume(poll, 1, time.monotonic())
        began = time.monotonic()
        commit()
        longest = max(longest, time.monotonic() - began)
    return longest
