"""Data frames, written and read by logd's client and by confluent-kafka on the same node."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from typing import Final

from bench.crowd.topics import Topics
from bench.runs import Round, Running
from bench.task import Figures, Task
from logd.cli.benchmark.events import PARTITIONS

#: The records of each kind of frame that `bench.drivers.frames` makes.
RECORDS: Final = {"flights": 1_000_000, "narrow": 1_000_000, "wide": 100_000, "avro": 100_000}


@contextmanager
def frames(client: str, kind: str, server: Running, _seconds: float) -> Iterator[Round]:
    """A frame is written to a new topic, and another process reads it."""
    address = ",".join(server.addresses(port)[0] for port in ("grpc", "kafka"))

    def one_round() -> Figures:
        with closing(Topics(server)) as topics:
            topic = topics.places("kafka", "frames", PARTITIONS)[0].topic
            task = Task("", address, topic, PARTITIONS, records=RECORDS[kind])
            figures: Figures = {}
            for verb in ("write", "read"):
                figures |= server.drive("frames", replace(task, api=f"{verb} {client} {kind}"))
        server.processes.settle()
        return figures

    yield one_round
