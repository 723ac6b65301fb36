"""Writers on any of the three ports."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from bench.crowd.amqp_links import AmqpWriter
from bench.crowd.grpc_links import GrpcWriter
from bench.crowd.kafka_links import KafkaWriter
from bench.crowd.load import WINDOW, Crowd, Place, Values, Writer

PORTS = ("kafka", "grpc", "amqp")
_WRITERS: dict[str, Callable[[Crowd, Place, Values, int], Writer]] = {
    "kafka": KafkaWriter,
    "idempotent": partial(KafkaWriter, idempotent=True),
    "grpc": GrpcWriter,
    "amqp": AmqpWriter,
}


def add_writers(
    crowd: Crowd,
    kind: str,
    places: Sequence[Place],
    count: int,
    values: Values,
    *,
    window: int = WINDOW,
) -> None:
    """`kind` is a port, or `idempotent` for Kafka's. The nodes take turns."""
    leaders = [place for place in places if place.partitions]
    for number in range(count):
        _WRITERS[kind](crowd, leaders[number % len(leaders)], values, window)
        if number % 32 == 31:
            # The handshakes go on meanwhile, and a short accept queue gets time to empty.
            crowd.serve(0.004)
