"""The columns of a checkpoint for ended jobs, tries, revisions, placements and deduplication ids.

Each container is written in the compact or in the plain form of `columns`, and read from either.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice
from operator import itemgetter
from typing import Any, Final

from logd.queues.columns import (
    ITEMS_PER_PIECE,
    Columns,
    Piece,
    dump_dict,
    dump_texts,
    framed,
    packed,
    packed_later,
    packed_rows,
    text_pieces,
)
from logd.queues.containers.offset_rows import OffsetRows, joined
from logd.queues.containers.offset_texts import OffsetTexts
from logd.queues.containers.sorted_pairs import Chunk, SortedPairs
from logd.queues.deduplication import Claims, Holding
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


def dump(state: Jobs, compact: bool) -> Iterator[Iterator[Piece]]:
    """Each item is a snapshot, whose pieces any thread may take later."""
    yield from _dump_compact(state) if compact else _dump_plain(state)
    for name, ended in _ended(state).items():
        yield _ended_pieces(name, ended.rows(with_packed=not compact))
    yield dump_texts("removals", state.removals, compact)
    yield dump_texts("dedup.ids", state.deduplication.id_of, compact)


def _dump_compact(state: Jobs) -> Iterator[Iterator[Piece]]:
    for name, container in _framed(state).items():
        yield framed(name, container.dump())
    for name, by_offset in _row_maps(state).items():
        for index, frames in enumerate(by_offset.dump()):
            yield framed(f"{name}.{index}", frames)
    for rank, placed in state.waiting.positioned.items():
        yield packed_later("positioned", [rank, len(placed.chunks)])
        yield framed("positioned", placed.dump())


def _dump_plain(state: Jobs) -> Iterator[Iterator[Piece]]:
    for name, by_offset in _single_numbers(state).items():
        yield packed_later(name, chain.from_iterable(by_offset.rows()))
    for by_offset in (state.revisions.amendments, state.revisions.notes):
        yield packed_later("needed", map(itemgetter(1), by_offset.rows()))
    yield packed_later("positions", chain.from_iterable(state.waiting.positions.rows()))
    yield _tries_pieces(state.tries.rows())
    claims, owed = state.deduplication.claims, state.pending_dead_letters
    yield _claim_pieces(claims.ids.by_offset.snapshot(), claims.by_offset.dump())
    reasons = (some[place] for some in owed.reasons.snapshot() for place in sorted(some))
    yield text_pieces("owed", map(itemgetter(1), joined([owed.offsets])), reasons)


def _ended_pieces(name: str, rows: Iterator[tuple[int, ...]]) -> Iterator[Piece]:
    while some := list(islice(rows, ITEMS_PER_PIECE)):
        for index, part in enumerate(Ended.COLUMNS):
            yield f"{name}.{part}", packed(map(itemgetter(index), some))


def _tries_pieces(rows: Iterator[tuple[int, ...]]) -> Iterator[Piece]:
    while some := list(islice(rows, ITEMS_PER_PIECE)):
        yield "tries.offsets", packed(row[0] for row in some)
        yield "tries", packed_rows(row[1:] for row in some)


def _claim_pieces(
    ids: Iterable[Mapping[int, bytes]], frames: Sequence[Iterable[bytes]]
) -> Iterator[Piece]:
    holdings = Claims().by_offset
    holdings.load(frames)
    for some in ids:
        yield from dump_dict("claims", some)
        yield "claims", packed_rows(holdings[offset][1:] for offset in some)
        yield "needed", packed(some)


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
