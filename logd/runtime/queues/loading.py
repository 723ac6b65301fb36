"""Rebuilds a queue from its log. Everything here is synchronous, and runs on a reader thread."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from logd_wire import BatchHeader
from logd_wire.errors import DataLossError
from logd_wire.limits import KIB, MIB

from logd.model.machines import InconsistentLogError
from logd.native.wide import remove_wide
from logd.queues import checkpoint
from logd.queues.checkpoint import Needed
from logd.queues.columns import Piece
from logd.queues.containers.offsets import OffsetSet
from logd.queues.queue import Queue
from logd.queues.state import State
from logd.queues.steps import ClockMark, Paused, Turn
from logd.runtime.queues.codec import decode_checkpoint, decode_turn
from logd.runtime.queues.flows import FlowContext
from logd.runtime.queues.roles import stored_options
from logd.runtime.replicas.id_gaps import headers_around_gaps
from logd.storage import LogView, PinnedOffsets

__all__ = ["Needed", "catch_up", "needed", "offsets_to_keep", "read_turns", "replay"]

CHUNK_BYTES: Final = MIB


def _batches(view: LogView, offset: int, end: int) -> Iterator[tuple[bytes, int, BatchHeader]]:
    while offset < end:
        data, offset = view.read(offset, bytes_max=256 * KIB, limit_offset=end)
        for position, header in headers_around_gaps(data):
            yield data, position, header


def last_checkpoint(view: LogView, end_offset: int) -> int:
    """Where the last turn below `end_offset` points to; 0: nowhere."""
    turn = last_turn(view, end_offset)
    return turn.checkpoint if turn else 0


def last_turn(view: LogView, end_offset: int) -> Turn | None:
    span = 16
    while end_offset > view.start_offset:
        start = max(end_offset - span, view.start_offset)
        found = None
        for data, position, header in _batches(view, start, end_offset):
            end_offset = min(end_offset, header.base_offset)
            if header.is_control and header.records_count:
                found = decode_turn(data, position) or found
        if found is not None:
            return found
        span *= 2
    return None


def _pieces(view: LogView, offset: int, end_offset: int) -> Iterator[Piece]:
    return decode_checkpoint(each[:2] for each in _batches(view, offset, end_offset))


def needed(view: LogView, end_offset: int) -> Needed:
    """What the log must keep, by the last checkpoint that a turn below `end_offset` points to.

    Raises LogdError and InconsistentLogError.
    """
    offset = last_checkpoint(view, end_offset)
    if not offset:
        return Needed(0, OffsetSet())
    return checkpoint.needed_by(_pieces(view, offset, end_offset))


def offsets_to_keep(view: LogView, end_offset: int) -> PinnedOffsets:
    """`needed` as retention and the cleaner take it. Raises LogdError."""
    try:
        from_offset, offsets = needed(view, end_offset)
    except InconsistentLogError as error:
        raise DataLossError(f"the queue's checkpoint cannot be read: {error}") from error
    runs = ((run.start, run.stop) for run in offsets.runs())
    return PinnedOffsets.of(runs, from_offset, end_offset)


def _restore(view: LogView, end_offset: int, last: Turn | None) -> State:
    """The state of the last checkpoint; `replay` goes on from its `seen_end`.

    If an operator has given that one up as lost, an earlier one serves, or the start of the log.
    """
    state = State(remove_wide)
    state.checkpoint = last.checkpoint if last else 0
    while offset := state.checkpoint:
        try:
            checkpoint.restore(state, _pieces(view, offset, end_offset))
            break
        except InconsistentLogError:
            if all(header.records_count for *_, header in _batches(view, offset, end_offset)):
                raise
        state, earlier = State(remove_wide), last_checkpoint(view, offset)
        state.checkpoint = earlier if earlier >= view.start_offset else 0
        state.seen_end = view.start_offset
    return state


class Restored(NamedTuple):
    """What a new leader begins with."""

    state: State
    #: Of the checkpoint, or of a log without one; 0: unknown.
    age_ms: int
    #: None: the log has no turn.
    clock: ClockMark | None


def restore_for_leader(view: LogView, end_offset: int, wall_ms: int) -> Restored:
    last = last_turn(view, end_offset)
    state = _restore(view, end_offset, last)
    offset = max(state.checkpoint, view.start_offset)
    appended_ms = view.append_time_at(offset) if offset < end_offset else -1
    age_ms = wall_ms - appended_ms if appended_ms > 0 else 0
    return Restored(state, age_ms, last.clock if last else None)


def read_turns(
    view: LogView, offset: int, end_offset: int, bytes_max: int = CHUNK_BYTES
) -> tuple[Iterator[tuple[int, Turn]], int]:
    """The turns of one read with their offsets, and where to go on."""
    data, offset = view.read(offset, bytes_max=bytes_max, limit_offset=end_offset)
    turns = (
        (header.base_offset, turn)
        for position, header in headers_around_gaps(data)
        if header.is_control and header.records_count and (turn := decode_turn(data, position))
    )
    return turns, offset


def replay(state: State, view: LogView, offset: int, end_offset: int) -> int:
    """Apply the turns of one read; returns where to go on."""
    turns, offset = read_turns(view, offset, end_offset)
    for at, turn in turns:
        state.replay(turn)
        state.placed(turn.number, at)
    return offset


def freezing_turn(view: LogView, end_offset: int) -> Turn | None:
    """The turn that pauses and freezes a restored queue; None if the log has that already."""
    last = last_turn(view, end_offset)
    state = _restore(view, end_offset, last)
    offset = state.seen_end
    while offset < end_offset:
        offset = replay(state, view, offset, end_offset)
    if state.frozen:
        return None
    step, clock = Paused(paused=True, frozen=True), last.clock if last else ClockMark()
    return Turn(state.turn + 1, state.seen_end, state.checkpoint, (step,), clock)


def catch_up(
    queue: Queue,
    arrival_ms: Callable[[int], int],
    view: LogView,
    offset: int,
    end_offset: int,
    *,
    context: FlowContext,
) -> int:
    """Let the records of one read arrive that no turn knows; returns where to go on."""
    data, offset = view.read(offset, bytes_max=CHUNK_BYTES, limit_offset=end_offset)
    for position, header in headers_around_gaps(data):
        if header.is_control:
            queue.pass_over(header.next_offset)
            continue
        batch, level = (
            data[position : position + header.size],
            context.level_at(header.leader_epoch),
        )
        options = stored_options(batch, queue.config, context, level)
        appended_ms = view.append_time_at(header.base_offset)
        queue.arrive(header.base_offset, options, arrival_ms(appended_ms))
    return offset
