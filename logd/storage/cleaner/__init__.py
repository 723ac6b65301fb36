"""Compaction of a partition log: by key, or by what a queue needs (`queue_plan`).

    control   the cleaning of one log, from the plan to the last swap
    plan      what may be cleaned, whether it is worth it, and why not; then one pass as plain data
    steps     the pass: sealed segments in, one file at a time out; nothing of the log changes
    worker    the pass in a process of its own
    rewrite   which records stay
    output    the file that a group of segments becomes; a step returns it as a `result`
    times     the append times that this file takes over
    swap      putting those files in the place of the segments, and finishing that after a crash
    state     how far the log is clean
    progress  how far an unfinished pass has come

`plan` and `swap` run with the log's writer, `steps` anywhere: it only reads what no longer
changes and writes files that nobody knows.
"""

from __future__ import annotations

from logd.storage.cleaner.plan import CleaningPlan, CleaningStatus, Verdict
from logd.storage.cleaner.result import CleanedFile, CleaningError, CleaningResult, NoRoomError
from logd.storage.cleaner.steps import CleaningPass, CleaningStep

__all__ = [
    "CleanedFile",
    "CleaningError",
    "CleaningPass",
    "CleaningPlan",
    "CleaningResult",
    "CleaningStatus",
    "CleaningStep",
    "NoRoomError",
    "Verdict",
]
