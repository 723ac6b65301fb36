"""Puts batches in place of the empty one that has stood for them in a saved log. It blocks."""

from __future__ import annotations

import contextlib

from logd_wire import empty_batch, iter_headers, read_header

from logd.backups.continuity import batch_mark
from logd.backups.folder import Chunk, Folder, SavedLog

#: The start and the end of offsets that a backup lacks.
Hole = tuple[int, int]


def without(holes: list[Hole], filled: range) -> list[Hole]:
    sides = (
        side
        for start, end in holes
        for side in ((start, min(end, filled.start)), (max(start, filled.stop), end))
    )
    return [(start, end) for start, end in sides if start < end]


def fill(folder: Folder, name: str, log: SavedLog, batches: bytes) -> SavedLog:
    """The log with these batches, which become a chunk. Raises DataLossError.

    It is unchanged if an interrupted run has copied them already.
    """
    headers = [header for _, header in iter_headers(batches)]
    start, end = headers[0].base_offset, headers[-1].next_offset
    at, chunk = next(each for each in enumerate(log.chunks) if each[1].end_offset > start)
    data = folder.read(name, chunk)
    position, empty = next(each for each in iter_headers(data) if each[1].next_offset > start)
    if empty.records_count or empty.next_offset < end:
        return log
    before = data[:position] + _blank(empty.base_offset, start)
    after = _blank(end, empty.next_offset) + data[position + empty.size :]
    parts = (
        (chunk.base_offset, start, before),
        (start, end, batches),
        (end, chunk.end_offset, after),
    )
    chunks = [_write(folder, name, *part) for part in parts if part[2]]
    if empty.next_offset == log.end_offset:
        log = log._replace(last_batch=batch_mark(read_header(after) if after else headers[-1]))
    if any(header.is_transactional for header in headers):
        log = log._replace(has_transactions=True)
    return log._replace(chunks=(*log.chunks[:at], *chunks, *log.chunks[at + 1 :]))


def _blank(start: int, end: int) -> bytes:
    return empty_batch(start, end, 0) if start < end else b""


def _write(folder: Folder, name: str, start: int, end: int, batches: bytes) -> Chunk:
    with contextlib.closing(folder.new_chunk(name, start)) as writer:
        writer.write(batches)
        return writer.finish(end)
