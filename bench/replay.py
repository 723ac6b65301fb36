"""A range of time is replayed in the order of time, and in that of each partition's offsets."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from typing import Final

from logd_client import Producer

from bench.crowd.topics import Topics
from bench.runs import Round, Running
from bench.task import Figures, Task

_RECORDS: Final = 200_000
_VALUE: Final = bytes(100)
#: The call and the partitions of each figure.
FORMS: Final = {
    "`read_between`, 6 partitions": ("read_between", 6),
    "`read_between`, 1 000 partitions": ("read_between", 1_000),
    "`run`, 6 partitions": ("run", 6),
}


@contextmanager
def replay(order: str, server: Running, _seconds: float) -> Iterator[Round]:
    """Each record is in another partition than the one before, which costs a merge the most."""
    address = server.addresses("grpc")[0]
    tasks: dict[int, Task] = {}

    def one_round() -> Figures:
        return {
            form: server.drive("replay", replace(tasks[count], api=f"{call} {order}"))["rate"]
            for form, (call, count) in FORMS.items()
        }

    with closing(Topics(server)) as topics:
        for count in sorted({count for _, count in FORMS.values()}):
            topic = topics.places("kafka", f"replay-{count}", count)[0].topic
            tasks[count] = Task("", address, topic, count, records=_RECORDS)
            producer: Producer[bytes, bytes] = Producer(address, linger_ms=100)
            with producer:
                for number in range(_RECORDS):
                    producer.send(topic, _VALUE, partition=number % count, timestamp=number)
        yield one_round
