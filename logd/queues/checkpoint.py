"""The state of a queue as named columns, and back.

A column is bytes, or little-endian 64-bit integers. It may come in several pieces, which are
concatenated, and one that is missing is empty. Names are part of the on-disk format.
"""

from __future__ import annotations

import json
import sys
from array import array
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict
from itertools import accumulate, chain, count, islice, pairwise
from typing import Final, NamedTuple

from logd.model.ids import ID_BYTES
from logd.model.machines import InconsistentLogError
from logd.model.work import Placement
from logd.queues.deduplication import Deduplication, Holding
from logd.queues.dependencies import Dependencies, Dependency, Family, Start, Terms, Tie
from logd.queues.ended import Ended
from logd.queues.flows import Flows, Parent
from logd.queues.forwards import Forwards, Move, PendingForward
from logd.queues.jobs import Holder
from logd.queues.minutes import Minutes
from logd.queues.offset_map import OffsetMap
from logd.queues.offsets import OffsetSet
from logd.queues.schedules import Schedule, Schedules
from logd.queues.state import State
from logd.queues.steps import (
    Arrived,
    Claim,
    Deferred,
    Forwarding,
    Kind,
    MoveTarget,
    Moving,
    Outcome,
)
from logd.queues.totals import Totals
from logd.queues.work import Tries

Piece = tuple[str, bytes]

#: `bytes.join` needs 80 bytes for each text while it runs.
_ITEMS_PER_PIECE: Final = 8_192
_OUTCOMES: Final = tuple(Outcome)
_PLACES: Final = tuple(Placement)


class Needed(NamedTuple):
    """What a log has to keep: everything from `from_offset` on, and `offsets` below it."""

    from_offset: int
    offsets: OffsetSet


def _packed(numbers: Iterable[int]) -> bytes:
    if isinstance(numbers, array) and numbers.typecode == "q" and sys.byteorder == "little":
        return numbers.tobytes()
    column = array("q", numbers)
    if sys.byteorder == "big":
        column.byteswap()
    return column.tobytes()


def dump(state: State) -> Iterator[Piece]:
    """Copy a state that is at the end of a turn. Any thread may take the pieces later."""
    copies = deque(_copies(state))
    taken = (copies.popleft() for _ in range(len(copies)))
    return chain.from_iterable([each] if isinstance(each, tuple) else each for each in taken)


def _copies(state: State) -> Iterator[Piece | Iterator[Piece]]:
    """The columns that cost most to pack are only copied here, and packed when they are taken."""
    waiting = state.waiting
    yield "numbers", _packed([state.turn, state.lease, state.seen_end, state.paused])
    yield from _offset_set("alive", state.alive)
    for name, total in asdict(state.totals).items():
        yield f"totals.{name}", _packed([total])
    for name, ended in (("done", state.done), ("failed", state.failed)):
        for part, column in zip(Ended.COLUMNS, ended.snapshot(), strict=True):
            yield _later(f"{name}.{part}", column)
    # The stored name of `by_rank` is "lanes".
    for rank, ranked in waiting.by_rank.items():
        pieces = _offset_set("lanes", ranked)
        yield "lanes", _packed([rank, len(pieces[0][1]) // 8])
        yield from pieces
    yield _later("parked", list(waiting.parked))
    yield _later("started", list(waiting.started))
    for dues, offsets in state.timers.chunks:
        yield "timers.dues", _packed(dues)
        yield "timers.offsets", _packed(offsets)
    for session, holder in state.holders.items():
        yield "holders", _packed([session, holder.attempt, holder.timeout_ms, len(holder.jobs)])
        yield _pairs("held", holder.jobs)
    yield from _offset_map("ranks", waiting.ranks)
    yield from _offset_map("keys", waiting.keys)
    yield from _offset_map("expiries", state.expiries)
    yield from _offset_map("duplicates", state.duplicates)
    yield _tries(list(state.tries), list(state.tries.values()))
    yield _texts("ids", state.id_of)
    yield _texts("progress", state.progress)
    yield "starts", _packed(chain.from_iterable(state.starts))
    yield from _offset_map("sizes", waiting.sizes)
    yield _texts("owed", state.pending_dead_letters)
    yield "mover", _packed(state.mover)
    if state.move is not None:
        yield "move", _packed([state.move.at_ms, *state.move.offsets])
        for queue_id, some, _ in state.move.targets:
            yield "move.queues", queue_id
            yield "move.targets", _packed([len(some), *some])
    # An empty column is not stored, so these appear only once a step of level 12 has filled them.
    yield "throttled", _packed(filter(None, [state.throttled_until_ms]))
    yield "cancelled", _packed(sorted(state.cancelled))
    yield _pairs("priorities", state.priorities)
    yield from _dump_schedules(state.schedules)
    yield from _dump_flows(state.flows)
    yield from _dump_forwards(state.forwards)
    yield from _dump_dependencies(state.dependencies)
    yield _later("needed", list(state.schedules.by_offset))
    yield _texts("removals", state.removals)
    yield from _dump_deduplication(state.deduplication)
    yield from _dump_revisions(state)
    yield from _dump_minutes(state)


def _dump_minutes(state: State) -> Iterator[Piece]:
    if state.minutes_kept:
        yield "minutes", _packed([state.minutes_kept])
        for name, each in (("done", state.done_minutes), ("failed", state.failed_minutes)):
            yield f"{name}.minutes", _packed([each.total, each.opened_ms, each.total_before])
            yield f"{name}.minutes", _packed(each.counts)


def _dump_revisions(state: State) -> Iterator[Iterator[Piece]]:
    revisions = state.revisions
    yield _pairs("amendments", revisions.amendments)
    yield _pairs("notes", revisions.notes)
    yield _pairs("notes.unwritten", revisions.unwritten)
    yield _later("needed", [*revisions.amendments.values(), *revisions.notes.values()])
    yield _pairs("positions", state.waiting.positions)
    placements = zip(list(state.placements), list(state.placements.values()), strict=True)
    yield _later(
        "placements", chain.from_iterable((at, _PLACES.index(to)) for at, to in placements)
    )


def _later(name: str, numbers: Iterable[int]) -> Iterator[Piece]:
    """Pack a copy when it is taken, in pieces between which the loop can get the GIL."""
    if isinstance(numbers, array):
        yield name, _packed(numbers)
        return
    rest = iter(numbers)
    while piece := _packed(islice(rest, _ITEMS_PER_PIECE)):
        yield name, piece


def _pairs(name: str, numbers: Mapping[int, int]) -> Iterator[Piece]:
    pairs = zip(list(numbers), list(numbers.values()), strict=True)
    return _later(name, chain.from_iterable(pairs))


def _rows(rows: Iterable[Iterable[int]]) -> bytes:
    return _packed(chain.from_iterable(rows))


def _dump_schedules(schedules: Schedules) -> Iterator[Iterator[Piece]]:
    found = list(schedules.by_offset.values())
    names, digests = (each.name for each in found), (each.digest for each in found)
    yield _text_pieces("schedules.names", iter(list(schedules.by_offset)), names)
    # A tick changes these in place.
    times = [s.next_ms for s in found], [s.ticks for s in found], [s.last_ms for s in found]
    yield _later("schedules", chain.from_iterable(zip(digests, *times, strict=True)))


def _dump_deduplication(known: Deduplication) -> Iterator[Iterator[Piece]]:
    holdings, successors = list(known.claims.values()), list(known.successors.values())
    yield _texts("dedup.ids", known.id_of)
    yield _text_pieces("claims", (each.offset for each in holdings), iter(list(known.claims)))
    yield _later("claims", chain.from_iterable(each[1:] for each in holdings))
    offsets = [each.jobs[0].first for each in successors]
    yield _text_pieces("successors", iter(offsets), map(_successor_json, successors))
    # The record of a holder that is gone tells its job id.
    yield _later("needed", chain(offsets, (each.offset for each in holdings)))


def _successor_json(step: Deferred) -> bytes:
    """With the fields of its `Arrived` by name, and bytes as Latin-1."""
    job = step.jobs[0]._replace(claims=())._asdict()
    used = {name: value for name, value in job.items() if value != ()}
    fields = [step.id, step.holder, step.placement, used]
    return json.dumps(fields, default=lambda text: text.decode("latin-1")).encode()


def _successor_of(text: bytes) -> Deferred:
    dedup_id, holder, placement, fields = json.loads(text)
    for name, value in fields.items():
        if isinstance(value, list):
            fields[name] = tuple(
                it.encode("latin-1") if isinstance(it, str) else it for it in value
            )
    claim = Claim(fields["first"], dedup_id.encode("latin-1"), 0)
    job = Arrived(**fields, claims=(claim,))
    return Deferred(job.at_ms, claim.id, holder, (job,), placement)


def _dump_flows(flows: Flows) -> Iterator[Piece | Iterator[Piece]]:
    yield _pairs("children", flows.children)
    yield from _offset_set("parents.held", flows.held)
    yield _texts("parents.failing", flows.failing)
    yield _parents(flows.snapshot())


def _parents(by_offset: Mapping[int, Parent]) -> Iterator[Piece]:
    parents = by_offset.values()
    yield from _texts("parents.policies", {at: each.policies for at, each in by_offset.items()})
    yield "parents", _rows((p.flow, p.delay_ms, p.life_ms, len(p.queues)) for p in parents)
    yield "parents.places", b"".join(each.places for each in parents)
    yield "parents.queues", b"".join(chain.from_iterable(each.queues for each in parents))
    outcomes = chain.from_iterable(each.outcomes for each in parents)
    yield "parents.outcomes", bytes(map(_OUTCOMES.index, outcomes))
    yield "parents.reports", _rows(each.reports for each in parents)
    yield "needed", _rows(filter(None, each.reports) for each in parents)


def _dump_dependencies(known: Dependencies) -> Iterator[Iterator[Piece]]:
    yield _families({at: family.children.copy() for at, family in known.families.items()})
    yield _ties(known.ties.copy())
    yield _later(
        "open.terms", (n for at, terms in known.terms.copy().items() for n in (at, *terms))
    )
    yield _texts("open.doomed", known.doomed)
    yield _pairs("open.starting", known.starting)


def _families(families: Mapping[int, Mapping[bytes, Dependency]]) -> Iterator[Piece]:
    yield from _pairs("open.parents", {at: len(some) for at, some in families.items()})
    children = [child for some in families.values() for child in some.values()]
    yield from _text_pieces("open.addresses", count(), chain.from_iterable(families.values()))
    yield from _text_pieces("open.labels", count(), (child.label for child in children))
    yield "open.queues", b"".join(child.queue_id for child in children)
    rows = ((*child[:4], _OUTCOMES.index(child.outcome), child.report) for child in children)
    yield from _later("open.children", chain.from_iterable(rows))
    changes = ((it.listing, it.place, it.next_policy) for it in children if it.next_policy)
    yield from _later("open.next_policies", chain.from_iterable(changes))
    yield from _later("needed", (child.report for child in children if child.report))


def _ties(ties: Mapping[int, Tie]) -> Iterator[Piece]:
    yield from _text_pieces("open.ties", iter(ties), (tie.note for tie in ties.values()))
    yield from _later("open.ties", chain.from_iterable(tie[:3] for tie in ties.values()))
    yield from _later("needed", (tie.source for tie in ties.values() if tie.source > 0))


def _dump_forwards(forwards: Forwards) -> Iterator[Piece | Iterator[Piece]]:
    for kind, entries in forwards.owed.items():
        yield _dump_entries(f"{kind}.owed", entries)
    for kind, (step, moving) in forwards.moves.items():
        yield _dump_entries(f"{kind}.moving", moving)
        yield f"{kind}.move", _packed([step.at_ms, step.producer_id, step.producer_epoch])
        yield f"{kind}.queues", b"".join(each.queue_id for each in step.targets)
        yield f"{kind}.targets", _rows((at, len(some), *some) for _, some, at in step.targets)


def _dump_entries(name: str, entries: Mapping[int, PendingForward]) -> Iterator[Piece]:
    return _entry_pieces(name, list(entries), list(entries.values()))


def _entry_pieces(name: str, offsets: list[int], entries: list[PendingForward]) -> Iterator[Piece]:
    yield from _text_pieces(name, iter(offsets), (entry.text for entry in entries))
    yield name, _rows(entry[:2] for entry in entries)
    sources = {at: each.source for at, each in zip(offsets, entries, strict=True) if each.source}
    yield from _pairs(f"{name}.sources", sources)
    yield from _later("needed", sources.values())
    yield from _later("needed", chain(offsets, (each.turn for each in entries if each.turn > 0)))


def _offset_set(name: str, offsets: OffsetSet) -> list[Piece]:
    pages, bitmaps = offsets.dump()
    return [(f"{name}.pages", _packed(pages)), (f"{name}.bitmaps", bitmaps)]


def _offset_map(name: str, by_offset: OffsetMap) -> Iterator[Piece]:
    yield f"{name}.offsets", _packed(by_offset.offsets)
    yield f"{name}.values", _packed(by_offset.values)


def _tries(offsets: list[int], tries: list[Tries]) -> Iterator[Piece]:
    for start in range(0, len(offsets), _ITEMS_PER_PIECE):
        yield "tries.offsets", _packed(offsets[start : start + _ITEMS_PER_PIECE])
        yield "tries", _rows(tries[start : start + _ITEMS_PER_PIECE])


def _texts(name: str, texts: Mapping[int, bytes]) -> Iterator[Piece]:
    return _text_pieces(name, iter(list(texts)), iter(list(texts.values())))


def _text_pieces(name: str, offsets: Iterator[int], values: Iterator[bytes]) -> Iterator[Piece]:
    while some := list(islice(values, _ITEMS_PER_PIECE)):
        yield f"{name}.offsets", _packed(list(islice(offsets, len(some))))
        yield f"{name}.sizes", _packed(list(map(len, some)))
        yield f"{name}.bytes", b"".join(some)


class _Columns:
    """The columns of a checkpoint. Each is given out once, so that its memory is free then."""

    def __init__(self, pieces: Iterable[Piece]) -> None:
        self._columns: dict[str, bytearray] = {}
        for name, piece in pieces:
            self._columns.setdefault(name, bytearray()).extend(piece)
        if "numbers" not in self._columns:
            raise InconsistentLogError("a turn points into the middle of a checkpoint")

    def raw(self, name: str) -> bytearray:
        return self._columns.pop(name, bytearray())

    def numbers(self, name: str) -> array[int]:
        column = array("q", self.raw(name))
        if sys.byteorder == "big":
            column.byteswap()
        return column

    def rows(self, name: str, width: int) -> Iterator[tuple[int, ...]]:
        return zip(*[iter(self.numbers(name))] * width, strict=True)

    def pairs(self, name: str) -> dict[int, int]:
        return {row[0]: row[1] for row in self.rows(name, 2)}

    def offset_set(self, name: str) -> OffsetSet:
        return OffsetSet.restored(self.numbers(f"{name}.pages"), self.raw(f"{name}.bitmaps"))

    def offset_map(self, name: str) -> OffsetMap:
        return OffsetMap(self.numbers(f"{name}.offsets"), self.numbers(f"{name}.values"))

    def ended(self, name: str) -> Ended:
        return Ended(self.numbers(f"{name}.{part}") for part in Ended.COLUMNS)

    def ids(self, name: str) -> Iterator[bytes]:
        data = bytes(self.raw(name))
        return (data[at : at + ID_BYTES] for at in range(0, len(data), ID_BYTES))

    def entries(self, name: str) -> dict[int, PendingForward]:
        found = zip(self.texts(name).items(), self.rows(name, 2), strict=True)
        sources = {row[0]: row[1] for row in self.rows(f"{name}.sources", 2)}
        return {
            at: PendingForward(turn, n, text, sources.get(at, 0)) for (at, text), (turn, n) in found
        }

    def texts(self, name: str) -> dict[int, bytes]:
        data = bytes(self.raw(f"{name}.bytes"))
        borders = pairwise(accumulate(self.numbers(f"{name}.sizes"), initial=0))
        texts = [data[start:end] for start, end in borders]
        return dict(zip(self.numbers(f"{name}.offsets"), texts, strict=True))


def restore(state: State, pieces: Iterable[Piece]) -> None:
    """Fill a new state. Its log is replayed from `state.seen_end` on afterwards."""
    columns, waiting = _Columns(pieces), state.waiting
    state.turn, state.lease, state.seen_end, paused = columns.numbers("numbers")
    state.paused = bool(paused)
    state.alive = columns.offset_set("alive")
    state.totals = Totals(*[sum(columns.numbers(f"totals.{name}")) for name in asdict(Totals())])
    state.done, state.failed = columns.ended("done"), columns.ended("failed")
    waiting.ranks, waiting.keys = columns.offset_map("ranks"), columns.offset_map("keys")
    state.expiries, state.duplicates = (
        columns.offset_map("expiries"),
        columns.offset_map("duplicates"),
    )
    waiting.sizes = columns.offset_map("sizes")
    pages, bitmaps, start = columns.numbers("lanes.pages"), columns.raw("lanes.bitmaps"), 0
    for rank, size in columns.rows("lanes", 2):
        waiting.add_rank(rank, OffsetSet.restored(pages[start : start + size], bitmaps, start))
        start += size
    waiting.add(columns.numbers("parked"))
    waiting.start(columns.numbers("started"))
    state.timers.extend(columns.numbers("timers.dues"), columns.numbers("timers.offsets"))
    held = ((row[0], row[1]) for row in columns.rows("held", 2))
    for session, attempt, timeout_ms, size in columns.rows("holders", 4):
        state.holders[session] = Holder(attempt, timeout_ms, dict(islice(held, size)))
        state.leased += size
    tries = map(Tries._make, columns.rows("tries", 3))
    state.tries = dict(zip(columns.numbers("tries.offsets"), tries, strict=True))
    state.id_of, state.progress = columns.texts("ids"), columns.texts("progress")
    state.ids = dict(zip(state.id_of.values(), state.id_of, strict=True))
    state.starts.extend((row[0], row[1]) for row in columns.rows("starts", 2))
    _restore_moves(state, columns)
    state.throttled_until_ms = sum(columns.numbers("throttled"))
    state.cancelled = set(columns.numbers("cancelled"))
    state.priorities = columns.pairs("priorities")
    names = columns.texts("schedules.names").items()
    for (offset, name), row in zip(names, columns.rows("schedules", 4), strict=True):
        state.schedules.add(offset, Schedule(name, *row))
    _restore_flows(state.flows, columns)
    _restore_forwards(state.forwards, columns)
    _restore_dependencies(state.dependencies, columns)
    state.removals = columns.texts("removals")
    _restore_deduplication(state.deduplication, columns)
    _restore_revisions(state, columns)
    if kept := columns.numbers("minutes"):
        state.minutes_kept = kept[0]
        state.done_minutes, state.failed_minutes = (
            Minutes(found[0], found[1], found[2], found[3:])
            for found in (columns.numbers("done.minutes"), columns.numbers("failed.minutes"))
        )


def _restore_revisions(state: State, columns: _Columns) -> None:
    revisions = state.revisions
    revisions.amendments, revisions.notes = columns.pairs("amendments"), columns.pairs("notes")
    revisions.unwritten = columns.pairs("notes.unwritten")
    for offset, position in columns.pairs("positions").items():
        state.waiting.add_at(offset, position)
    state.placements = {at: _PLACES[to] for at, to in columns.pairs("placements").items()}


def _restore_deduplication(known: Deduplication, columns: _Columns) -> None:
    known.id_of = columns.texts("dedup.ids")
    claims = zip(columns.texts("claims").items(), columns.rows("claims", 2), strict=True)
    for (offset, dedup_id), times in claims:
        known.hold(dedup_id, Holding(offset, *times))
    successors = map(_successor_of, columns.texts("successors").values())
    known.successors = {each.id: each for each in successors}


def _restore_flows(flows: Flows, columns: _Columns) -> None:
    flows.children = columns.pairs("children")
    flows.held, flows.failing = columns.offset_set("parents.held"), columns.texts("parents.failing")
    places, queues = iter(columns.raw("parents.places")), columns.ids("parents.queues")
    outcomes = map(_OUTCOMES.__getitem__, columns.raw("parents.outcomes"))
    reports = iter(columns.numbers("parents.reports"))
    found = zip(columns.texts("parents.policies").items(), columns.rows("parents", 4), strict=True)
    for (offset, policies), (flow, delay_ms, life_ms, queue_count) in found:
        parent = Parent(
            flow,
            policies,
            bytes(islice(places, len(policies))),
            list(islice(queues, queue_count)),
            list(islice(outcomes, len(policies))),
            array("q", islice(reports, len(policies))),
            delay_ms,
            life_ms,
        )
        flows.add_parent(offset, parent)


def _restore_dependencies(known: Dependencies, columns: _Columns) -> None:
    texts = (columns.texts(f"open.{name}").values() for name in ("addresses", "labels"))
    rows = zip(*texts, columns.ids("open.queues"), columns.rows("open.children", 6), strict=True)
    next_policies = {row[:2]: row[2] for row in columns.rows("open.next_policies", 3)}
    for parent, size in columns.rows("open.parents", 2):
        known.families[parent] = Family()
        for address, label, queue_id, row in islice(rows, size):
            serial, listing, place, policy, outcome, report = row
            next_policy = next_policies.get((listing, place), 0)
            terms = policy, _OUTCOMES[outcome], report, queue_id, label, next_policy
            known.put(parent, address, Dependency(serial, listing, place, *terms))
    ties = zip(columns.texts("open.ties").items(), columns.rows("open.ties", 3), strict=True)
    known.ties = {at: Tie(row[0], row[1], bool(row[2]), note) for (at, note), row in ties}
    known.terms = {row[0]: Terms(*row[1:]) for row in columns.rows("open.terms", 3)}
    known.doomed = columns.texts("open.doomed")
    known.starting = {row[0]: Start(row[1]) for row in columns.rows("open.starting", 2)}


def _restore_forwards(forwards: Forwards, columns: _Columns) -> None:
    for kind in Kind:
        for offset, entry in columns.entries(f"{kind}.owed").items():
            forwards.add(kind, offset, entry)
        if move := columns.numbers(f"{kind}.move"):
            entries, targets = columns.entries(f"{kind}.moving"), []
            numbers = iter(columns.numbers(f"{kind}.targets"))
            for queue_id in columns.ids(f"{kind}.queues"):
                partition, size = islice(numbers, 2)
                targets.append(MoveTarget(queue_id, tuple(islice(numbers, size)), partition))
            step = Forwarding(move[0], tuple(entries), kind, move[1], move[2], tuple(targets))
            forwards.moves[kind] = Move(step, entries)


def _restore_moves(state: State, columns: _Columns) -> None:
    state.pending_dead_letters.update(columns.texts("owed"))
    if mover := columns.numbers("mover"):
        state.mover = mover[0], mover[1]
    if move := columns.numbers("move"):
        ids, numbers = columns.ids("move.queues"), iter(columns.numbers("move.targets"))
        targets = [MoveTarget(each, tuple(islice(numbers, next(numbers)))) for each in ids]
        state.move = Moving(move[0], tuple(move[1:]), *state.mover, tuple(targets))


def needed_by(pieces: Iterable[Piece]) -> Needed:
    """The jobs that are not gone, the turns with their results and errors, schedules, reports, and
    the sources of what is owed."""
    names = {"numbers", "alive.pages", "alive.bitmaps", "done.turns", "failed.turns", "needed"}
    columns = _Columns(piece for piece in pieces if piece[0] in names)
    offsets = columns.offset_set("alive")
    # A turn without an offset yet lies above `seen_end`.
    turns = {*columns.numbers("done.turns"), *columns.numbers("failed.turns")}
    offsets.update(sorted(turn for turn in turns if turn >= 0))
    offsets.update(sorted(columns.numbers("needed")))
    return Needed(columns.numbers("numbers")[2], offsets)
