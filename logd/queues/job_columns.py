"""The columns of a checkpoint for ended jobs, tries, revisions, placements and deduplication ids.

Each container is written in the compact form of `columns`, and read from the plain one too.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, islice
from operator import itemgetter
from typing import Any, Final

from logd.queues.columns import (
    ITEMS_PER_PIECE,
    Columns,
    Piece,
    framed,
    packed,
    packed_later,
)
from logd.queues.containers.offset_rows import OffsetRows
from logd.queues.containers.offset_texts import OffsetTexts
from logd.queues.containers.sorted_pairs import Chunk, SortedPairs
from logd.queues.deduplication import Holding
from logd.queues.ended import Ended
from logd.queues.jobs import Jobs

#: The compact columns whose values are offsets that the log must keep. The record of a claim's
#: holder is kept when that job is gone, because it tells the job's id.
NEEDED_FRAMES: Final = ("done.turns", "failed.turns", "amendments.0", "notes.0", "claims.0")


def _ended(state: Jobs) -> dict[str, Ended]:
    return {"done": state.done, "failed": state.failed}


def _single_numbers(state: Jobs) -> dict[str, OffsetRows[Any]]:
    """The maps whose plain form is pairs of offset and value."""
    return {
        "priorities": state.priorities,
        "placements": state.placements,
        "amendments": state.revisions.amendments,
        "children": state.flows.children,
        "notes": state.revisions.notes,
    }


def _row_maps(state: Jobs) -> dict[str, OffsetRows[Any]]:
    claims = state.deduplication.claims
    return _single_numbers(state) | {
        "tries": state.tries,
        "claims": claims.by_offset,
        "positions": state.waiting.positions,
    }


def _framed(state: Jobs) -> dict[str, SortedPairs | OffsetTexts]:
    """The containers whose compact form is one column."""
    claims, owed = state.deduplication.claims, state.pending_dead_letters
    return {
        "claims.by_hash": claims.ids.by_hash,
        "claims.ids": claims.ids.by_offset,
        "claims.expiries": claims.expiries,
        "owed.places": owed.places,
        "owed.offsets": owed.offsets,
        "owed.reasons": owed.reasons,
        **{
            f"{name}.{part}": column
            for name, ended in _ended(state).items()
            for part, column in zip(Ended.COLUMNS, ended.packed, strict=True)
        },
    }


def dump(state: Jobs) -> Iterator[Iterator[Piece]]:
    """Each item is a snapshot, whose pieces any thread may take later."""
    for name, container in _framed(state).items():
        yield framed(name, container.dump())
    for name, by_offset in _row_maps(state).items():
        for index, frames in enumerate(by_offset.dump()):
            yield framed(f"{name}.{index}", frames)
    for rank, placed in state.waiting.positioned.items():
        yield packed_later("positioned", [rank, len(placed.chunks)])
        yield framed("positioned", placed.dump())
    for name, ended in _ended(state).items():
        yield _ended_pieces(name, ended.rows(with_packed=False))
    yield framed("removals", state.removals.dump())
    yield framed("dedup.ids", state.deduplication.id_of.dump())


def _ended_pieces(name: str, rows: Iterator[tuple[int, ...]]) -> Iterator[Piece]:
    while some := list(islice(rows, ITEMS_PER_PIECE)):
        for index, part in enumerate(Ended.COLUMNS):
            yield f"{name}.{part}", packed(map(itemgetter(index), some))


def restore(state: Jobs, columns: Columns) -> None:
    """The state has the ranks and sizes of its jobs already."""
    for name, container in _framed(state).items():
        container.load(columns.frames(name))
    for name, by_offset in _row_maps(state).items():
        by_offset.load([columns.frames(f"{name}.{index}") for index in range(by_offset.width)])
    frames = columns.frames("positioned")
    for rank, size in columns.rows("positioned", 2):
        placed = SortedPairs()
        placed.load(islice(frames, size))
        state.waiting.add_positioned(rank, placed)
    state.removals = columns.offset_texts("removals")
    state.deduplication.id_of = columns.offset_texts("dedup.ids")
    _restore_plain(state, columns)


def _restore_plain(state: Jobs, columns: Columns) -> None:
    for name, ended in _ended(state).items():
        for some in columns.side_by_side(*(f"{name}.{part}" for part in Ended.COLUMNS)):
            ended.load(some)
    for name, by_offset in _single_numbers(state).items():
        by_offset.add_rows(columns.rows(name, 2))
    for offset, position in columns.rows("positions", 2):
        state.waiting.add_at(offset, position)
    tries = zip(columns.rows("tries.offsets", 1), columns.rows("tries", 3), strict=True)
    state.tries.add_rows(offset + counts for offset, counts in tries)
    for offset, reason in columns.text_rows("owed"):
        state.pending_dead_letters.add(offset, reason)
    claims = zip(columns.text_rows("claims"), columns.rows("claims", 2), strict=True)
    for (offset, dedup_id), times in claims:
        state.deduplication.hold(dedup_id, Holding(offset, *times))


def needed_offsets(columns: Columns) -> Iterator[list[int]]:
    """The values of `NEEDED_FRAMES`, a chunk at a time."""
    for chunk in map(Chunk.decode, chain.from_iterable(map(columns.frames, NEEDED_FRAMES))):
        yield [chunk.second_base + distance for distance in set(chunk.seconds)]
