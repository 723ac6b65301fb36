"""Turns of `bench.handlers --only sends`, with this checkout's client or with a baseline's.

Each line of the input orders a turn, and a line of the output has its rates.
"""

from __future__ import annotations

import asyncio
import json
import sys
import time
from typing import Any, NamedTuple

from logd_client import Consumer, Producer, aio

OUTPUT = "forwarded"


class Order(NamedTuple):
    """A turn: a new group handles the first `records` of `topic`."""

    address: str
    topic: str
    records: int
    is_asyncio: bool
    concurrency: int
    forwards: bool

    def consumer(self, kind: Any) -> Any:
        return kind(
            self.topic,
            bootstrap_servers=self.address,
            group_id=f"sends-{time.time_ns():x}",
            auto_offset_reset="earliest",
        )


class Timer:
    """The clocks of a turn, from its first record until its output is stored."""

    def __init__(self, consumer: Any, records: int) -> None:
        self._consumer, self._records = consumer, records
        self._began = 0.0, 0.0
        #: The offsets at which the handler calls `passed`.
        self.edges = {0, records}

    def passed(self, offset: int) -> None:
        if offset:
            self._consumer.wakeup()
        else:
            self._began = time.perf_counter(), time.process_time()

    def rates(self) -> list[float]:
        """Records a second, and a second of CPU time."""
        ended = time.perf_counter(), time.process_time()
        return [self._records / (end - at) for at, end in zip(self._began, ended, strict=True)]


def _turn(order: Order) -> list[float]:
    with Producer(order.address) as producer, order.consumer(Consumer) as consumer:
        producer.send_and_wait(OUTPUT, b"connect")
        timer, forwards = Timer(consumer, order.records), order.forwards

        def handle(record: Any) -> None:
            if record.offset in timer.edges:
                timer.passed(record.offset)
            if forwards:
                producer.send(OUTPUT, record.value, key=record.key)

        consumer.run(handle, concurrency=order.concurrency)
        producer.flush()
        return timer.rates()


async def _asyncio_turn(order: Order) -> list[float]:
    async with aio.Producer(order.address) as producer, order.consumer(aio.Consumer) as consumer:
        await producer.send_and_wait(OUTPUT, b"connect")
        timer, forwards = Timer(consumer, order.records), order.forwards

        async def handle(record: Any) -> None:
            if record.offset in timer.edges:
                timer.passed(record.offset)
            if forwards:
                await producer.send(OUTPUT, record.value, key=record.key)

        await consumer.run(handle, concurrency=order.concurrency)
        await producer.flush()
        return timer.rates()


def main() -> None:
    for line in sys.stdin:
        order = Order(*json.loads(line))
        rates = asyncio.run(_asyncio_turn(order)) if order.is_asyncio else _turn(order)
        print(json.dumps(rates), flush=True)


if __name__ == "__main__":
    main()
