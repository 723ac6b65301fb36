"""What the drivers share: the command line, the clock, and the everyday records."""

from __future__ import annotations

import gc
import itertools
import json
import os
import sys
import time
from collections.abc import Callable, Iterator
from statistics import median

from bench.task import Figures, Task
from logd.cli.benchmark.events import Deliveries, Event, events

#: Of a lone record or message.
VALUE = os.urandom(250)
#: A consumer to which nothing comes for so long has lost something.
STALLED_SECONDS = 20.0
COMMIT_INTERVAL_MS = 1_000
LINGER_MS = 100
#: The most that one call of a consumer returns.
READ_RECORDS = 500
WARM_SECONDS = 0.3
#: Records between two looks at the clock.
_WRITE_STEP, _READ_STEP = 400, 8_000


def serve(*apis: Callable[[Task], Figures]) -> None:
    """Do the task of the command line, and print its figures."""
    task = Task.from_json(sys.argv[1])
    (api,) = (each for each in apis if each.__name__ == task.api)
    print(json.dumps(api(task)), flush=True)


def until(seconds: float) -> Iterator[None]:
    """Again and again until the time is over, once at least."""
    end = time.monotonic() + seconds
    while True:
        yield
        if time.monotonic() >= end:
            return


def rate_of(work: Callable[[float], int], seconds: float) -> float:
    """`work` goes on for so many seconds, and returns its count of records."""
    # Prepared records are no work for the client's garbage collector.
    gc.freeze()
    # The first call connects, which must not use up the time for warming.
    work(0)
    work(WARM_SECONDS)
    begin = time.monotonic()
    return work(seconds) / (time.monotonic() - begin)


def time_writing(
    task: Task, send: Callable[[list[Event]], None], flush: Callable[[], object], heard: Deliveries
) -> Figures:
    """The time includes the wait for the last acknowledgement."""
    records, sent = events(), 0
    steps = itertools.cycle(
        [records[at : at + _WRITE_STEP] for at in range(0, len(records), _WRITE_STEP)]
    )

    def work(seconds: float) -> int:
        nonlocal sent
        before = sent
        for _, step in zip(until(seconds), steps, strict=False):
            send(step)
            sent += len(step)
        flush()
        check_count(heard, sent)
        return sent - before

    return {"write": rate_of(work, task.seconds), "sent": sent}


def time_reading(
    task: Task, read: Callable[[int], None], rewind: Callable[[], None], commit: Callable[[], None]
) -> Figures:
    """Reads the topic again and again, because reading it once is over too soon."""
    left = task.records

    def work(seconds: float) -> int:
        nonlocal left
        done = 0
        for _ in until(seconds):
            if not left:
                rewind()
                left = task.records
            read(count := min(_READ_STEP, left))
            left, done = left - count, done + count
        commit()
        return done

    return {"read": rate_of(work, task.seconds)}


def time_calls(task: Task, call: Callable[[], object]) -> Figures:
    """`call` returns when its message is stored, or raises."""

    def waits(seconds: float) -> Iterator[float]:
        for _ in until(seconds):
            begin = time.monotonic()
            call()
            yield time.monotonic() - begin

    call()
    list(waits(WARM_SECONDS))
    return {"median_ms": 1e3 * median(waits(task.seconds))}


def check_count(deliveries: Deliveries, sent: int) -> None:
    """Raises SystemExit unless the application heard of every record's success."""
    if deliveries.acknowledged != sent:
        raise SystemExit(
            f"{deliveries.acknowledged} of {sent} records were acknowledged: {deliveries.failure}"
        )
