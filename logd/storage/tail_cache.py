"""Copies of a log's last few small batches, which spare readers at its end the file.

A read of the file costs several times the Python of a read from here, and gives the interpreter to
the writer's thread meanwhile.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from logd_wire import Buffer

#: A log keeps so many batches of up to this size, and only those that go through the journal.
RECENT_BATCHES: Final = 4
RECENT_BYTES_MAX: Final = 1024

#: Adjacent batches up to the end of the log: base offset, next offset, bytes.
Recent = tuple[tuple[int, int, bytes], ...]


def with_run(
    recent: Recent, data: bytes, places: Sequence[Sequence[int]], batches: list[Buffer], start: int
) -> Recent:
    """Return what is kept once `batches` from `start` on are stored as `data`, at `places`."""
    newest: Recent = ()
    end, at = len(data), len(places)
    if at == 1 and end <= RECENT_BYTES_MAX:
        return (*recent[1 - RECENT_BATCHES :], (places[0][0], places[0][1], data))
    while at:
        at -= 1
        size = len(batches[start + at])
        if size > RECENT_BYTES_MAX or len(newest) == RECENT_BATCHES:
            return newest
        newest = ((places[at][0], places[at][1], data[end - size : end]), *newest)
        end -= size
    return (recent + newest)[-RECENT_BATCHES:]


def read_recent(recent: Recent, offset: int, bytes_max: int, limit: int) -> tuple[bytes, int]:
    """As `LogView.read`, for an offset that lies in `recent`."""
    records, next_offset = b"", offset
    for base, behind, batch in recent:
        if base >= limit or (records and len(records) + len(batch) > bytes_max):
            break
        if behind > offset:
            records, next_offset = records + batch, behind
    return records, next_offset
