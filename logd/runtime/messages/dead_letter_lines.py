"""Chooses the dead letters of a queue's next move, so that no target waits for another.

    pending -> routed into one line for each target -> the target names its room -> a plan

The lines are not logged. A new leader routes the pending letters again.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import islice, takewhile
from typing import Final, NamedTuple

from logd_wire import WireRecord
from logd_wire.errors import ErrorCode, LogdError

from logd.metadata.vhost_rights import dead_letters_spare_jobs
from logd.model.messages import dead_letter_targets
from logd.model.room import Room
from logd.model.topology import QueueRef
from logd.model.trailers import body_bytes
from logd.queues.lengths import never_holds
from logd.queues.pending_dead_letters import OffsetLine
from logd.queues.steps import MoveTarget
from logd.runtime.messages.producer import is_overflow
from logd.runtime.messages.relay import MessageRelay, backoff_ms
from logd.runtime.queues.dispatcher import Dispatcher
from logd.runtime.signal import take_wake

_logger = logging.getLogger("logd.jobs")

#: By offset; None for a record that is unreadable.
Records = Mapping[int, WireRecord | None]

#: A target gets one frame of records. With a history of deaths added to each, it fits a batch.
MOVE_JOBS_MAX: Final = 256
#: Routing pauses after the letter that makes so many copies.
_COPIES_MAX: Final = 8_192
#: Of frames for the lines that are behind, in one plan.
_READS_MAX: Final = 4
#: How long a plan waits for a target to name its room, and a target rests without memory or disk.
_WAIT_MS: Final = 1_000


class Plan(NamedTuple):
    """The letters of one move, also those without a target, and what each target gets."""

    offsets: tuple[int, ...]
    targets: tuple[MoveTarget, ...]


@dataclass(slots=True)
class _Line:
    """The letters that wait for one target, and what is known of that target."""

    offsets: OffsetLine = field(default_factory=OffsetLine)
    #: The target's answer, until a plan has used it.
    room: Room | None = None
    #: An answer that has no room for the first letter.
    too_little: Room | None = None
    is_asked: bool = False
    #: Plans do not wait for the answer.
    is_late: bool = False
    rest_ms: int = 0
    #: Halved by a batch that was too large, and doubled by one that was taken.
    jobs_max: int = MOVE_JOBS_MAX


class DeadLetterLines:
    """The pending dead letters of one queue by target, each line in the order of failure."""

    def __init__(
        self,
        queue_id: bytes,
        dispatcher: Dispatcher,
        relay: MessageRelay,
        read: Callable[[Sequence[int]], Awaitable[Records]],
    ) -> None:
        self._queue_id = queue_id
        self._pending = dispatcher.queue.state.pending_dead_letters
        self._relay = relay
        self._read = read
        self._lines: dict[bytes, _Line] = {}
        #: Letters that one target will never take. They stay failed jobs when the others have them.
        self.refused: set[int] = set()
        self.changed = asyncio.Event()

    def clear(self) -> None:
        """Forget the lines, so that all pending letters are routed again."""
        self._lines.clear()
        self.refused.clear()
        self._pending.routed_place = 0

    def waiting(self, offsets: Iterable[int]) -> set[int]:
        """Those of the letters that are in a line."""
        lines = [line.offsets for line in self._lines.values() if line.offsets]
        return {offset for offset in offsets if any(offset in line for line in lines)}

    def remove(self, target: MoveTarget) -> None:
        if line := self._lines.get(target.queue_id):
            line.offsets.discard(target.offsets)
            line.jobs_max = min(2 * line.jobs_max, MOVE_JOBS_MAX)

    def defer(self, target: MoveTarget, error: LogdError) -> None:
        """The target has not taken its batch, although it had named room for it."""
        line = self._lines[target.queue_id]
        if is_overflow(error) or error.code is ErrorCode.BATCH_TOO_LARGE:
            line.jobs_max = max(len(target.offsets) // 2, 1)
        else:
            line.rest_ms, line.is_late = _WAIT_MS, True

    def targets_of(self, offset: int, record: WireRecord | None) -> list[QueueRef]:
        """The queues that a letter is routed to, and has not reached. Raises NoDelayQueueError."""
        topology = self._relay.image().topology
        if not (record and (source := topology.queue_by_id(self._queue_id))):
            return []
        reached = self._pending.reached(offset)
        reason = self._pending.reason(offset)
        spares_jobs = dead_letters_spare_jobs(self._relay.image(), source)
        targets = dead_letter_targets(topology, source, record, reason, spares_jobs=spares_jobs)
        return [each for each in targets if each.queue_id not in reached]

    async def plan(self) -> Plan | None:
        """The next move; None, after a wait, if there is none. After LogdError, call `clear`."""
        self._prune()
        unrouted = self._pending.unrouted(MOVE_JOBS_MAX)
        frames = [await self._read(unrouted)] if unrouted else []
        offsets = self._route(frames[0]) if frames else []
        await self._ask_targets()
        heads = await self._read_heads(frames)
        # Operators may have removed letters during the waits.
        offsets, targets = list(filter(self._pending.is_routed, offsets)), []
        for queue_id, records in heads.items():
            fitting, refused = self._choose(queue_id, records)
            offsets += fitting + refused
            if fitting:
                targets.append(MoveTarget(queue_id, tuple(fitting)))
        if offsets:
            return Plan(tuple(dict.fromkeys(offsets)), tuple(targets))
        clock = self._relay.clock
        if unrouted or heads:
            await clock.sleep_ms(0)
        else:
            await take_wake(self.changed, clock.monotonic_ms() + _WAIT_MS, clock)
        return None

    def _prune(self) -> None:
        """Drop empty lines. If a target or a line's first letter is gone, begin again."""
        self._lines = {queue_id: line for queue_id, line in self._lines.items() if line.offsets}
        exists, is_routed = self._relay.image().topology.queue_by_id, self._pending.is_routed
        for queue_id, line in self._lines.items():
            if not (exists(queue_id) and is_routed(next(iter(line.offsets)))):
                self.clear()
                return

    def _route(self, records: Records) -> list[int]:
        """Put the next letters into their lines; returns those without a target."""
        unroutable, copies = [], 0
        for offset in takewhile(records.__contains__, self._pending.unrouted(len(records))):
            self._pending.mark_routed(offset)
            if not (targets := self.targets_of(offset, records[offset])):
                unroutable.append(offset)
            for target in targets:
                if (line := self._lines.get(target.queue_id)) is None:
                    line = self._lines[target.queue_id] = _Line()
                if offset not in line.offsets:
                    line.offsets.append(offset)
            copies += len(targets)
            if copies > _COPIES_MAX:
                break
        return unroutable

    async def _ask_targets(self) -> None:
        lines, clock = self._lines, self._relay.clock
        for queue_id, line in lines.items():
            if line.room is None and not line.is_asked:
                line.is_asked = True
                self._relay.spawn(self._ask(queue_id, line), "room for dead letters")
        deadline_ms = clock.monotonic_ms() + _WAIT_MS
        for line in lines.values():
            while line.room is None and not line.is_late:
                await take_wake(self.changed, deadline_ms, clock)
                line.is_late |= clock.monotonic_ms() >= deadline_ms

    async def _ask(self, queue_id: bytes, line: _Line) -> None:
        """Ask a target until it names room that may be enough."""
        failures, wait_ms = 0, line.rest_ms
        while True:
            await self._relay.clock.sleep_ms(wait_ms)
            if self._lines.get(queue_id) is not line:
                return
            with suppress(LogdError):
                room = await self._relay.channel_to(queue_id).room(queue_id)
                if room != line.too_little:
                    line.room, line.is_asked, line.rest_ms = room, False, 0
                    self.changed.set()
                    return
            if not line.is_late:
                line.is_late = True
                self.changed.set()
            wait_ms = backoff_ms(failures := failures + 1)

    async def _read_heads(self, frames: list[Records]) -> dict[bytes, Records]:
        """For each line whose room is known, a frame with its first letters."""
        heads = {}
        for queue_id, line in list(self._lines.items()):
            if line.room is None:
                continue
            first = next(iter(line.offsets))
            frame = next((each for each in frames if first in each), None)
            if frame is None and len(frames) <= _READS_MAX:
                count = min(line.room.wanted + max(line.room.jobs, 1), line.jobs_max)
                frames.append(frame := await self._read(list(islice(line.offsets, count))))
                # The other lines read first next time.
                self._lines[queue_id] = self._lines.pop(queue_id)
            if frame is not None:
                heads[queue_id] = frame
        return heads

    def _choose(self, queue_id: bytes, records: Records) -> tuple[list[int], list[int]]:
        """The first letters of a line that its target has room for, and those that never fit."""
        line, fitting, refused = self._lines[queue_id], list[int](), list[int]()
        room, target = line.room, self._relay.image().topology.queue_by_id(queue_id)
        if room is None or target is None:
            return fitting, refused
        for offset in takewhile(self._pending.is_routed, islice(line.offsets, line.jobs_max)):
            if offset not in records:
                break
            if (record := records[offset]) is None:
                refused.append(offset)
            elif left := room.after(body_bytes(record)):
                room = left
                fitting.append(offset)
            elif never_holds(target.config, 1, body_bytes(record)):
                refused.append(offset)
            else:
                break
        line.offsets.discard(refused)
        self.refused.update(refused)
        if refused:
            _logger.warning(
                "%d dead letters stay failed jobs: queue %a can never hold them",
                len(refused),
                target.name,
            )
        line.is_late = not (fitting or refused)
        line.room, line.too_little = None, room if line.is_late else None
        return fitting, refused
