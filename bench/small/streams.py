"""The same load on the Produce streams of logd's own client."""

from __future__ import annotations

import time
from collections.abc import Sequence

from bench.crowd import kafka_admin
from bench.crowd.grpc_links import GrpcWriter
from bench.crowd.load import Crowd, Place, Values
from bench.runner import Figures
from bench.small.plan import Shape


class Streams:
    """Idempotent producers on gRPC's port, which stay connected between trials."""

    def __init__(self, places: Sequence[Place], shape: Shape, kafka_address: str) -> None:
        """Both ports hand out the same producer ids, and `kafka_address` is asked for them."""
        self._crowd, self._rate = Crowd(), shape.rate
        leaders, values = [it for it in places if it.partitions], Values(shape.size, shape.size)
        try:
            for number in range(shape.connections):
                place, producer = (
                    leaders[number % len(leaders)],
                    kafka_admin.new_producer(kafka_address),
                )
                GrpcWriter(self._crowd, place, values, shape.in_flight, producer)
                self._crowd.poll(0)
            self._crowd.connect()
        except BaseException:
            self.close()
            raise

    def trial(self, seconds: float) -> Figures:
        """As in the compiled generator, the time for the last answers counts."""
        crowd, begin, cpu = self._crowd, time.monotonic(), time.process_time()
        if self._rate:
            acks = crowd.offer(self._rate, seconds).acks
            crowd.drain()
            failed = acks.failed
        else:
            acks = crowd.acks = crowd.flood(lambda: time.monotonic() > begin + seconds)
            crowd.drain()
            failed = acks.errors.total() + sum(len(writer.flying) for writer in crowd.writers)
        seconds = max(seconds, time.monotonic() - begin)
        return {
            "rate": len(acks.waits) / seconds,
            "load": (time.process_time() - cpu) / seconds,
            "acknowledged": len(acks.waits),
            "failed": max(failed, len(crowd.losses)),
            **acks.quantiles_ms(50, 99),
        }

    def close(self) -> None:
        self._crowd.close()
