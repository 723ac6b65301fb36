"""The index by key and the starts of keys as columns of a checkpoint, and back.

A plain checkpoint has neither.
"""

from __future__ import annotations

from collections.abc import Iterator

from logd.queues.columns import Columns, Piece, framed, packed, packed_rows
from logd.queues.containers.offsets import OffsetSet
from logd.queues.key_lines import KeyLines
from logd.queues.waiting import Waiting


def dump_keys(waiting: Waiting) -> Iterator[Piece | Iterator[Piece]]:
    if lines := waiting.by_key:
        yield framed("by_key.entries", lines.entries.dump())
        yield "by_key.limits", packed(lines.blocked_under)
        served = ((rank, lines.rounds[rank].served_keyless) for rank in lines.ranks)
        yield "by_key.rounds", packed_rows(served)
        dumps = [each.dump() for each in lines.offset_sets()]
        yield "by_key.sets", packed(len(pages) for pages, _ in dumps)
        yield "by_key.pages", packed_rows(pages for pages, _ in dumps)
        yield "by_key.bitmaps", b"".join(bitmaps for _, bitmaps in dumps)
    if starts := waiting.key_starts:
        yield framed("key_starts.by_stamp", starts.by_stamp.dump())
        yield framed("key_starts.by_key", starts.by_key.dump())


def restore_keys(waiting: Waiting, columns: Columns) -> None:
    """`waiting` has all its jobs already."""
    waiting.key_starts.by_stamp.load(columns.frames("key_starts.by_stamp"))
    waiting.key_starts.by_key.load(columns.frames("key_starts.by_key"))
    if limits := columns.numbers("by_key.limits"):
        waiting.by_key = _restored_lines(columns)
        waiting.by_key.blocked_under = limits[0], limits[1]
    elif waiting.keys:
        waiting.rebuild_index()


def _restored_lines(columns: Columns) -> KeyLines:
    lines = KeyLines()
    lines.entries.load(columns.frames("by_key.entries"))
    for rank, is_served in columns.rows("by_key.rounds", 2):
        lines.rounds_of(rank).served_keyless = bool(is_served)
    pages, bitmaps, start = columns.numbers("by_key.pages"), columns.raw("by_key.bitmaps"), 0
    for empty, size in zip(lines.offset_sets(), columns.numbers("by_key.sets"), strict=True):
        empty.extend_shifted(OffsetSet.restored(pages[start : start + size], bitmaps, start))
        start += size
    return lines
