"""Copying the topic `source` into the task's topic, the same for every client."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

from bench.drivers.worker import Measure, Stall

SOURCE = "source"
#: The same in every round, so that a coordinator does not collect ids.
TRANSACTIONAL_ID = "copier"
POLL_SECONDS = 0.05
_TRANSACTION_SECONDS = 0.1


def copy_all(
    measure: Measure,
    copy_some: Callable[[int], int],
    transaction: Callable[[], AbstractContextManager[object]] = nullcontext,
) -> None:
    """`copy_some` hands over at most so many records, and returns their count."""
    task, stall, done = measure.task, Stall(), 0
    while done < task.records:
        with transaction():
            end = time.monotonic() + _TRANSACTION_SECONDS
            while done < task.records and time.monotonic() < end:
                count = copy_some(min(task.read_records, task.records - done))
                done += count
                stall.got(count, done, task.records)


def check(measure: Measure, stored: int, committed: int) -> None:
    """Raises SystemExit unless all was written, and the group stands at the end."""
    wanted = measure.task.records
    if stored < wanted or committed != wanted:
        raise SystemExit(f"of {wanted} records {stored} are stored, and {committed} committed")
