"""What every driver has in common: the start signal, the clock, the payloads, the pacing."""

from __future__ import annotations

import asyncio
import gc
import itertools
import os
import resource
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from importlib import metadata
from pathlib import Path
from typing import Any

from bench.histogram import Histogram
from bench.task import Outcome, Task
from logd.cli.benchmark.events import DISTINCT, Deliveries, events

STAMP_BYTES = 8
#: A consumer to which nothing comes for so long has lost something.
STALLED_SECONDS = 20.0
COMMIT_INTERVAL_MS = 1_000
_SLICES_A_STEP = 20
#: Waits shorter than this are not slept: the sleep would be late by as much.
_SHORTEST_SLEEP = 0.0001


class Measure:
    """Start signal, wall clock and processor time of one worker."""

    def __init__(self, task: Task, *packages: str) -> None:
        self.task = task
        self.versions = {name: metadata.version(name) for name in packages}
        self.latency = Histogram()
        self.lateness = Histogram()
        self.warm_records = 0
        self._start_ns = 0
        self._cpu = 0.0
        self._settings: dict[str, Any] = {}
        self._start_bytes = memory_bytes("VmRSS")

    def configured(self, settings: dict[str, Any]) -> dict[str, Any]:
        """Note the settings of the client that is about to be made, and return them.

        Prepared records count neither as the client's memory nor as work for the garbage
        collector, which stays on for all that the client allocates.
        """
        gc.freeze()
        self._settings, self._start_bytes = settings, memory_bytes("VmRSS")
        return settings

    def begin(self) -> None:
        """Say that all is ready, wait until the others are, and start the clocks."""
        print("ready", flush=True)
        if not sys.stdin.readline():
            raise SystemExit("the bench went away")
        self._cpu = _cpu_seconds()
        self._start_ns = time.monotonic_ns()

    def finish(self, records: int) -> None:
        """Stop the clocks, answer, and wait until the others have."""
        end_ns = time.monotonic_ns()
        outcome = Outcome(
            records=records,
            size=records * (self.task.size + self.task.key_bytes),
            start_ns=self._start_ns,
            end_ns=end_ns,
            cpu_seconds=_cpu_seconds() - self._cpu,
            all_records=records + self.warm_records,
            latency=self.latency,
            versions=self.versions,
            settings=self._settings,
            start_bytes=self._start_bytes,
            peak_bytes=memory_bytes("VmHWM"),
            lateness_ms=self.lateness.summary_ms(),
        )
        print(outcome.to_json(), flush=True)
        sys.stdin.read()


def memory_bytes(name: str) -> int:
    """A figure of this process: VmRSS is its resident memory, VmHWM the peak of that."""
    return int(Path("/proc/self/status").read_text().partition(f"{name}:")[2].split()[0]) * 1024


def _cpu_seconds() -> float:
    """Of this process, all threads, and of children that have ended."""
    both = (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)
    return sum(used.ru_utime + used.ru_stime for used in map(resource.getrusage, both))


def task_of_arguments() -> Task:
    """The task that the command line has."""
    return Task.from_json(sys.argv[1])


def value_of(task: Task) -> bytes:
    """A value of the right size that does not compress, or half of it where that is measured."""
    if task.compression == "none":
        return os.urandom(task.size)
    return (os.urandom(task.size // 2 + 1) + bytes(task.size))[: task.size]


def records_of(task: Task) -> list[Any]:
    """What a producer cycles through; `shape_of` says what each item is."""
    if task.everyday:
        return events()
    value = value_of(task)
    if task.key_bytes:
        return [(os.urandom(task.key_bytes), value) for _ in range(DISTINCT)]
    if task.partitions > 1:
        return [(number % task.partitions, value) for number in range(DISTINCT)]
    return [value] * task.slice_records


def shape_of(task: Task) -> str:
    """`everyday`: (key, value, headers); `keyed`: (key, value); `placed`: (partition, value);
    `bare`: a value."""
    if task.everyday:
        return "everyday"
    if task.key_bytes:
        return "keyed"
    return "placed" if task.partitions > 1 else "bare"


class Slices:
    """Prepared records in slices, without end. `done` counts those of the last `during`."""

    def __init__(self, task: Task, records: list[Any]) -> None:
        step = task.slice_records
        self._slices = itertools.cycle(
            [records[at : at + step] for at in range(0, len(records), step)]
        )
        self.done = self.total = 0

    def during(self, seconds: float) -> Iterator[list[Any]]:
        self.done = 0
        for _ in until(seconds):
            records = next(self._slices)
            self.done += len(records)
            self.total += len(records)
            yield records


class Laps:
    """Steps through a topic again and again, because reading it once is over too soon.

    `done` counts the records of the last `during`.
    """

    def __init__(self, task: Task, stored: int) -> None:
        if task.workers == 1 and task.acks != "0" and stored != task.records:
            raise SystemExit(f"{task.records} records were sent, but {stored} are stored")
        self._step = _SLICES_A_STEP * task.slice_records
        self._stored = self._left = stored
        self.done = 0

    def during(self, seconds: float) -> Iterator[tuple[bool, int]]:
        """Whether to seek to the beginning first, and exactly how many records to read."""
        self.done = 0
        for _ in until(seconds):
            rewind, left = not self._left, self._left or self._stored
            count = min(self._step, left)
            self._left = left - count
            self.done += count
            yield rewind, count


async def read_events(consumer: Any, count: int) -> None:
    """The everyday application of both asyncio clients."""
    size = 0
    async for record in consumer:
        size += len(record.key) + len(record.value)
        for _, header in record.headers:
            size += len(header)
        count -= 1
        if not count:
            return


def check_count(deliveries: Deliveries, sent: int) -> None:
    """Raises SystemExit unless the application heard of every record's success."""
    if deliveries.acknowledged != sent:
        raise SystemExit(
            f"{deliveries.acknowledged} of {sent} records were acknowledged: {deliveries.failure}"
        )


def stamped(due_ns: int, filler: bytes) -> bytes:
    """A value that begins with the time at which it was due."""
    return due_ns.to_bytes(STAMP_BYTES, "big") + filler


def record_latency(latency: Histogram, value: bytes, now_ns: int) -> None:
    """Count how long ago a stamped value was due."""
    latency.record(now_ns - int.from_bytes(value[:STAMP_BYTES], "big"))


def until(seconds: float) -> Iterator[None]:
    """Again and again until the time is over, once at least."""
    end = time.monotonic() + seconds
    while True:
        yield
        if time.monotonic() >= end:
            return


def passes(task: Task) -> Iterator[None]:
    """Whole readings of the topic: as many as fill the round, or one when it is paced."""
    return until(0 if task.rate else task.seconds)


def due_times(
    task: Task,
    now_ns: Callable[[], int] = time.monotonic_ns,
    sleep: Callable[[float], None] = time.sleep,
) -> Iterator[int]:
    """The times, in nanoseconds, at which a paced producer sends; sleeps until each is there.

    One that is late is not skipped and keeps its time.
    """
    started = now_ns()
    for number in range(round(task.rate * task.seconds)):
        due_ns = started + round(number / task.rate * 1e9)
        wait = (due_ns - now_ns()) / 1e9
        if wait > _SHORTEST_SLEEP:
            sleep(wait)
        yield due_ns


async def send_when_due(task: Task, send: Callable[[int], Awaitable[object]]) -> int:
    """The same for a client on an event loop; returns how many were sent."""
    started = time.monotonic_ns()
    count = round(task.rate * task.seconds)
    for number in range(count):
        due_ns = started + round(number / task.rate * 1e9)
        wait = (due_ns - time.monotonic_ns()) / 1e9
        if wait > _SHORTEST_SLEEP or number % 100 == 0:
            await asyncio.sleep(max(wait, 0))
        await send(due_ns)
    return count


class Stall:
    """Notices that nothing comes any more."""

    def __init__(self) -> None:
        self._last = time.monotonic()

    def got(self, count: int, done: int, wanted: int) -> None:
        """Note what came; raises SystemExit after too long without anything."""
        now = time.monotonic()
        if count:
            self._last = now
        elif now - self._last > STALLED_SECONDS:
            raise SystemExit(f"only {done} of {wanted} records came")
