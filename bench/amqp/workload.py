"""What both client libraries do, whichever server they speak to."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Protocol

from bench.histogram import Histogram
from bench.steal import Steal
from tools.processes import cpu_seconds_of

QUEUE = "bench"
#: Publishes without a confirm, and deliveries without an ack.
WINDOW = 1_000
_WARM_UP_S = 0.25


class Client(Protocol):
    def publish(self, bodies: Iterator[bytes], window: int) -> None:
        """Take a body whenever fewer than `window` are unconfirmed. Waits for the last confirm."""

    def consume(self, count: int) -> list[bytes]:
        """Acknowledge each message, and check that the queue is empty afterwards."""


class _Run:
    def __init__(self, client: Client, server: set[int]) -> None:
        self._client, self._server = client, server
        self._sent: list[bytes] = []
        self.figures: dict[str, float] = {}

    def _bodies(self, seconds: float) -> Iterator[bytes]:
        self._sent, end = [], time.monotonic() + seconds
        while time.monotonic() < end:
            self._sent.append(b"%0100d" % len(self._sent))
            yield self._sent[-1]

    @contextmanager
    def _timed(self, phase: str) -> Iterator[None]:
        """The rate, and as `PHASE.PROCESS` the microseconds of CPU time per message."""
        server, client, begin = cpu_seconds_of(self._server), time.process_time(), time.monotonic()
        yield
        count = len(self._sent)
        self.figures |= {
            phase: count / (time.monotonic() - begin),
            f"{phase}.client": (time.process_time() - client) / count * 1e6,
            f"{phase}.server": (cpu_seconds_of(self._server) - server) / count * 1e6,
        }

    def _check(self, received: list[bytes]) -> None:
        if sorted(received) != self._sent:
            raise SystemExit("the consumed messages are not the published ones")

    def rates(self, seconds: float) -> None:
        with self._timed("in"):
            self._client.publish(self._bodies(seconds), WINDOW)
        with self._timed("out"):
            received = self._client.consume(len(self._sent))
        self._check(received)

    def latency(self, seconds: float) -> None:
        histogram, steal = Histogram(), Steal()

        def bodies() -> Iterator[bytes]:
            for body in self._bodies(seconds):
                begin_ns = time.monotonic_ns()
                yield body
                histogram.record(time.monotonic_ns() - begin_ns)

        with self._timed("single"):
            self._client.publish(bodies(), 1)
        self.figures |= histogram.summary_ms() | {"steal": steal.percent()}
        self._check(self._client.consume(len(self._sent)))


def main(connect: Callable[[int], Client]) -> None:
    """Arguments: port, seconds, and the process groups of the server. Prints figures as JSON."""
    port, seconds, *server = sys.argv[1:]
    run = _Run(connect(int(port)), set(map(int, server)))
    run.rates(_WARM_UP_S)
    run.rates(float(seconds))
    run.latency(2 * float(seconds))
    print(json.dumps(run.figures))
