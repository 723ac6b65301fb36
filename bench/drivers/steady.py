"""The steady workload, the same for every client: keyed records at a fixed rate.

A producer first sends one record to each partition, then paced ones for `warm_seconds`. A consumer
prints `joined` before the producer starts, and is ready when it has read all of those.
"""

from __future__ import annotations

import os
import random
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from itertools import cycle

from bench.drivers.worker import (
    STAMP_BYTES,
    Measure,
    Stall,
    due_times,
    record_latency,
    stamped,
)
from bench.histogram import Histogram
from bench.task import Task

_KEYS = 20_000


def warm_up_of(task: Task) -> Task:
    return replace(task, seconds=task.warm_seconds)


def paced_count(task: Task) -> int:
    return round(task.rate * task.seconds)


def warm_count(task: Task) -> int:
    """The records that are sent before the timed ones."""
    return task.partitions + paced_count(warm_up_of(task))


class Waits:
    """The times from when records were due until their acknowledgements."""

    def __init__(self) -> None:
        self._waits_ns: list[int] = []
        self._failure: object = None

    def note(self, due_ns: int, error: object, _record: object) -> None:
        if error is None:
            self._waits_ns.append(time.monotonic_ns() - due_ns)
        else:
            self._failure = error

    def take(self, sent: int) -> Histogram:
        """Those since the last call. Raises SystemExit unless there is one for each record."""
        waits_ns, self._waits_ns = self._waits_ns, []
        if len(waits_ns) != sent:
            raise SystemExit(
                f"{len(waits_ns)} of {sent} records were acknowledged: {self._failure}"
            )
        return histogram_of(waits_ns)


def histogram_of(durations_ns: Iterable[int]) -> Histogram:
    histogram = Histogram()
    for duration_ns in durations_ns:
        histogram.record(duration_ns)
    return histogram


def produce(measure: Measure, send: Callable[..., object], flush: Callable[[], object]) -> None:
    """`send` is logd's `send` or confluent-kafka's `produce`, which take the same arguments."""
    task, waits = measure.task, Waits()
    topic, note, filler = task.topic, waits.note, os.urandom(task.size - STAMP_BYTES)
    draw = random.Random(0)
    keys = cycle([draw.randbytes(task.key_bytes) for _ in range(_KEYS)])

    def paced(phase: Task) -> list[int]:
        late_ns = []
        for due_ns in due_times(phase):
            late_ns.append(time.monotonic_ns() - due_ns)
            send(topic, stamped(due_ns, filler), key=next(keys), on_delivery=partial(note, due_ns))
        flush()
        return late_ns

    for number in range(task.partitions):
        send(topic, stamped(0, filler), partition=number, on_delivery=partial(note, 0))
    flush()
    paced(warm_up_of(task))
    measure.warm_records = waits.take(warm_count(task)).total
    measure.begin()
    measure.lateness = histogram_of(paced(task))
    measure.latency = waits.take(paced_count(task))
    measure.finish(paced_count(task))


def consume(measure: Measure, read: Callable[[], list[bytes]]) -> None:
    """`read` returns the next values, or none after a second."""

    def take(wanted: int) -> Histogram:
        latency, stall = Histogram(), Stall()
        while latency.total < wanted:
            values = read()
            now_ns = time.monotonic_ns()
            for value in values:
                record_latency(latency, value, now_ns)
            stall.got(len(values), latency.total, wanted)
        if latency.total > wanted:
            raise SystemExit(f"{wanted} records were sent, and {latency.total} came")
        return latency

    print("joined", flush=True)
    take(warm_count(measure.task))
    measure.begin()
    measure.latency = take(paced_count(measure.task))
    measure.finish(measure.latency.total)
