"""Compacted logs for tests: puts and deletes, a pass from end to end, and what a reader sees."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from logd_wire import Compression, WireRecord, decode_batch, encode_batch, iter_headers

from logd.storage import Appended, Files, LogView, MemoryFiles, Moment, PartitionLog, create_log
from logd.storage.cleaner import CleaningPass, CleaningPlan, CleaningResult, CleaningStep
from logd.storage.cleaner.swap import discard_pass
from tests.unit.storage.kit import CONFIG, DIRECTORY, NOW_MS, append, read_from, sync

HOUR_MS = 3_600_000
COMPACT = replace(CONFIG, compacts=True, segment_bytes=600, delete_retention_ms=HOUR_MS)
MAP_BYTES = 1 << 20

#: Key and value; None deletes the key.
Put = tuple[bytes | None, bytes | None]
A, B, C, D = b"a", b"b", b"c", b"d"
BATCHES: list[list[Put]] = [
    [(A, b"1"), (B, b"1")],
    [(C, b"1")],
    [(A, b"2"), (D, b"1")],
    [(B, None)],
    [(A, b"3")],
]
#: What a pass leaves of them.
LAST = [(2, C, b"1"), (4, D, b"1"), (5, B, None), (6, A, b"3")]


def batch_of(
    puts: Sequence[Put],
    *,
    timestamp: int = 1000,
    producer: tuple[int, int, int] = (-1, -1, -1),
    compression: Compression = Compression.NONE,
) -> bytes:
    records = [WireRecord(i, timestamp + i, key, value, ()) for i, (key, value) in enumerate(puts)]
    return encode_batch(
        records,
        compression=compression,
        producer_id=producer[0],
        producer_epoch=producer[1],
        base_sequence=producer[2],
    )


def put(log: PartitionLog, *puts: Put, now_ms: int = NOW_MS, epoch: int = 0) -> Appended:
    """Append one batch."""
    return append(log, batch_of(puts), now_ms=now_ms, leader_epoch=epoch)


def roll(log: PartitionLog) -> None:
    """Close the active segment and have everything durable."""
    if log._segments.active.size:
        log._roll()
    sync(log)


def filled_log(
    batches: Sequence[Sequence[Put]], files: Files | None = None, *, per_segment: int = 2
) -> PartitionLog:
    """A log with a segment for each few batches, all of them closed."""
    log = create_log(files or MemoryFiles(), DIRECTORY, COMPACT)
    for number, puts in enumerate(batches):
        put(log, *puts)
        if number % per_segment == per_segment - 1:
            roll(log)
    roll(log)
    return log


def plan_of(
    log: PartitionLog,
    *,
    now_ms: int = NOW_MS,
    limit: int | None = None,
    map_bytes: int = MAP_BYTES,
    tag: str = "t",
    brake: str = "",
    replicated_end: int | None = None,
) -> CleaningPlan | None:
    return log.cleaning.plan(
        Moment(now_ms, brake),
        log.view.durable_end_offset if limit is None else limit,
        tag=tag,
        map_bytes=map_bytes,
        asked=True,
        replicated_end=replicated_end,
    )


def through_json(value):
    return type(value).from_plain(json.loads(json.dumps(value.to_plain())))


def steps_of(files: Files, plan: CleaningPlan, io_bytes: int = 200) -> Iterator[CleaningResult]:
    cleaning, offset = CleaningPass(files, through_json(plan)), plan.rewritten_end
    while True:
        result = through_json(cleaning.step(CleaningStep(offset, io_bytes)))
        yield result
        if result.is_last:
            return
        offset = result.rewritten_end


class Pass:
    """All steps of a pass, and their sums."""

    def __init__(self, plan: CleaningPlan, steps: Iterable[CleaningResult]) -> None:
        self.tag, self.steps = plan.tag, list(steps)
        self.files = tuple(step.file for step in self.steps if step.file)
        for name in ("mapped_end", "horizon_ms", "forgotten_end", "keys"):
            setattr(self, name, getattr(self.steps[-1], name))
        for name in ("bytes_before", "bytes_after", "records_before", "records_after", "io_bytes"):
            setattr(self, name, sum(getattr(step, name) for step in self.steps))


def clean(files: Files, plan: CleaningPlan) -> Pass:
    """Run a pass, and put nothing in place."""
    return Pass(plan, steps_of(files, plan))


def install(log: PartitionLog, result: Pass) -> bool:
    """Put a pass in place; False: the log had changed."""
    if all(map(log.cleaning.install, result.steps)):
        return True
    discard_pass(log._files, log.view.directory, result.tag)
    return False


def clean_once(
    files: Files,
    log: PartitionLog,
    *,
    now_ms: int = NOW_MS,
    map_bytes: int = MAP_BYTES,
    tag: str = "t",
) -> Pass | None:
    """One pass from plan to its end; None: nothing was due."""
    plan = plan_of(log, now_ms=now_ms, map_bytes=map_bytes, tag=tag)
    if plan is None:
        return None
    steps = []
    for step in steps_of(files, plan):
        assert log.cleaning.install(step)
        steps.append(step)
    return Pass(plan, steps)


def records(view: LogView, offset: int | None = None) -> list[WireRecord]:
    """What a reader gets from an offset on, the start by default."""
    start = view.start_offset if offset is None else offset
    return [
        record
        for stored in read_from(view, start)
        for at, _ in iter_headers(stored.data)
        for record in decode_batch(stored.data, at)
        if record.offset >= start
    ]


def rows(view: LogView, offset: int | None = None) -> list[tuple[int, bytes | None, bytes | None]]:
    return [(record.offset, record.key, record.value) for record in records(view, offset)]


def names(files: Files) -> list[str]:
    return [entry.name for entry in files.list_dir(DIRECTORY)]
