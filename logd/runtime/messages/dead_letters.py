"""Moves a queue's dead letters to their targets, once each, even through a failover.

    pending -> Moving is committed -> one batch to each target -> Moved

The `Moving` step fixes the jobs, their targets and a producer epoch before anything is sent. A new
leader that finds the step repeats the move. Each move has its own epoch, so its targets recognise
the batch of a repeated move, and refuse one of an earlier move.

`dead_letter_lines` plans only what the targets have room for. If one refuses the first attempt all
the same, its letters stay pending. After any other failure the target may have the batch, so it is
repeated until it is taken.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from logd_wire import WireRecord, decode_batch, encode_batch
from logd_wire.errors import DataLossError, ErrorCode, LogdError, OverloadedError, StorageFullError

from logd.model.delay_queues import NoDelayQueueError
from logd.model.messages import dead_letter
from logd.model.topology import QueueRef
from logd.model.unroutable import dropped_letters
from logd.queues.steps import Moved, MoveTarget, Moving
from logd.runtime.messages.dead_letter_lines import DeadLetterLines, Records
from logd.runtime.messages.producer import EPOCH_MAX, NewProducer
from logd.runtime.messages.relay import MessageRelay, backoff_ms
from logd.runtime.pacing import Pacer
from logd.runtime.queues.dispatcher import Dispatcher
from logd.runtime.queues.fields import Fields
from logd.runtime.queues.link import UNREADABLE
from logd.runtime.queues.roles import MOVED_AT_ONCE, ROLE_HEADERS
from logd.runtime.relay_frames import Append

_logger = logging.getLogger("logd.jobs")


async def read_records(dispatcher: Dispatcher, offsets: Sequence[int]) -> Records:
    """The records at the first offsets; None for one that is unreadable."""
    try:
        batch, _ = await dispatcher.frame(offsets)
    except UNREADABLE:
        return {offsets[0]: None}
    return dict(zip(offsets, decode_batch(batch), strict=False))


@dataclass(slots=True)
class _Progress:
    """What this leader knows of the move that is under way."""

    #: An earlier leader has planned it, and may have sent any of its batches.
    is_inherited: bool
    #: The ids of the targets that were sent their batch, and of those that need no more attempts.
    tried: set[bytes] = field(default_factory=set)
    answered: set[bytes] = field(default_factory=set)
    taken: list[MoveTarget] = field(default_factory=list)


class DeadLetterMover:
    """The `QueueListener` that moves dead letters. It has a task only while some are pending."""

    def __init__(
        self,
        queue_id: bytes,
        dispatcher: Dispatcher,
        relay: MessageRelay,
        new_producer: NewProducer,
        *,
        create_delay_queue: Callable[[str], Awaitable[None]],
    ) -> None:
        self._create_delay_queue = create_delay_queue
        self._queue_id = queue_id
        self._dispatcher = dispatcher
        self._state = dispatcher.queue.state
        self._relay = relay
        self._new_producer = new_producer
        self._lines = DeadLetterLines(queue_id, dispatcher, relay, self._read)
        self._progress = _Progress(is_inherited=True)
        self._running = False

    def before_turn(self) -> None:
        pass

    def on_closed(self) -> None:
        self._lines.changed.set()

    def on_owed(self) -> None:
        self._lines.changed.set()
        if self._state.pending_dead_letters and not self._running:
            self._running = True
            self._relay.spawn(self._run(), "dead letters")

    async def _run(self) -> None:
        failures = 0
        while self._state.pending_dead_letters and not self._dispatcher.closed:
            try:
                await (self._run_move(self._state.move) if self._state.move else self._plan())
                failures = 0
            except LogdError as error:
                if isinstance(error, NoDelayQueueError):
                    with suppress(LogdError):
                        await self._create_delay_queue(error.exchange)
                if not self._state.move:
                    self._lines.clear()
                await self._relay.clock.sleep_ms(backoff_ms(failures := failures + 1))
        self._lines.clear()
        self._running = False

    async def _read(self, offsets: Sequence[int]) -> Records:
        records = await read_records(self._dispatcher, offsets)
        return {at: each and Fields(each).copy(ROLE_HEADERS) for at, each in records.items()}

    async def _plan(self) -> None:
        state = self._state
        if (plan := await self._lines.plan()) is None:
            return
        producer_id, epoch = state.mover[0], state.mover[1] + 1
        if producer_id < 0 or epoch > EPOCH_MAX:
            producer_id, epoch = await self._new_producer()
        if all(map(state.pending_dead_letters.is_routed, plan.offsets)):
            self._progress = _Progress(is_inherited=False)
            at_ms = self._dispatcher.clock.wall_ms()
            self._dispatcher.queue.move(
                Moving(at_ms, plan.offsets, producer_id, epoch, plan.targets)
            )
        else:
            # An operator has removed one of the letters meanwhile.
            self._lines.clear()

    async def _run_move(self, move: Moving) -> None:
        await self._dispatcher.commit()
        records: dict[int, WireRecord | None] = {}
        while len(records) < len(move.offsets):
            records |= await self._read(move.offsets[len(records) :])
        for each in move.targets:
            if each.queue_id not in self._progress.answered:
                await self._send(move, each, records)
                self._progress.answered.add(each.queue_id)
        self._finish(move, records)

    def _still_waiting(self, move: Moving, records: Records) -> set[int]:
        """The letters of a move that a further target is to get."""
        if not self._progress.is_inherited:
            return self._lines.waiting(move.offsets)
        sent = {(each.queue_id, offset) for each in move.targets for offset in each.offsets}
        return {
            offset
            for offset, record in records.items()
            for target in self._lines.targets_of(offset, record)
            if (target.queue_id, offset) not in sent
        }

    def _finish(self, move: Moving, records: Records) -> None:
        waiting = self._still_waiting(move, records)
        queue, taken = self._dispatcher.queue, tuple(self._progress.taken)
        reached = tuple(
            MoveTarget(each.queue_id, some)
            for each in taken
            if (some := tuple(filter(waiting.__contains__, each.offsets)))
        )
        arrived = {offset for each in taken for offset in each.offsets}
        if unmoved := waiting - arrived:
            # What the narrower move leaves out stays pending.
            rest = tuple(offset for offset in move.offsets if offset not in unmoved)
            queue.move(move._replace(offsets=rest, targets=taken))
        ended, pending = set(move.offsets) - waiting, self._state.pending_dead_letters
        gone = [at for at in ended - self._lines.refused if at in arrived or pending.reached(at)]
        if unplaced := ended.difference(gone, self._lines.refused):
            # A letter whose target was deleted during the move may have another by now.
            unroutable = unplaced.difference(*(each.offsets for each in move.targets))
            gone += self._drop({at: records[at] for at in sorted(unroutable)})
        self._lines.refused -= ended
        queue.move(Moved(move.at_ms, tuple(sorted(gone)), reached))
        self._dispatcher.wake()

    def _drop(self, unroutable: Records) -> list[int]:
        """Count and return the letters that do not stay as failed jobs."""
        queue, topology = self._dispatcher.queue, self._relay.image().topology
        if (source := topology.queue_by_id(self._queue_id)) is None:
            return []
        reason = self._state.pending_dead_letters.reason
        letters = [(at, record, reason(at)) for at, record in unroutable.items() if record]
        dropped = dropped_letters(topology, source, letters)
        if dropped and not queue.dropped_letters:
            _logger.warning(
                "queue %a drops messages beyond its limits: its dead letter exchange leads to no "
                "queue, or into a cycle; logd_queue_dropped_letters_total counts them",
                source.name,
            )
        queue.dropped_letters += len(dropped)
        return dropped

    async def _send(self, move: Moving, to: MoveTarget, records: Records) -> None:
        """Send one target its batch, and note the result. Raises LogdError to be called again."""
        progress, lines, topology = self._progress, self._lines, self._relay.image().topology
        source, target = topology.queue_by_id(self._queue_id), topology.queue_by_id(to.queue_id)
        if not (source and target):
            lines.remove(to)
            return
        is_first = not progress.is_inherited and to.queue_id not in progress.tried
        try:
            batch = await self._batch(move, source, target, {at: records[at] for at in to.offsets})
            call = Append(to.queue_id, batch, True, is_repeated=not is_first)
            channel = self._relay.channel_to(to.queue_id)
            progress.tried.add(to.queue_id)
            await channel.ask(call)
            progress.taken.append(to)
        except LogdError as error:
            is_full = isinstance(error, OverloadedError | StorageFullError)
            is_unsent = error.retriable and to.queue_id not in progress.tried
            may_split = error.code is ErrorCode.BATCH_TOO_LARGE and len(to.offsets) > 1
            if is_first and (is_full or is_unsent or may_split):
                lines.defer(to, error)
                return
            if error.retriable:
                raise
            _logger.warning("dead letters of %a stay failed jobs: %s", source.name, error)
            lines.refused.update(to.offsets)
        lines.remove(to)

    async def _batch(
        self, move: Moving, source: QueueRef, target: QueueRef, some: Records
    ) -> bytes:
        reason, topology = self._state.pending_dead_letters.reason, self._relay.image().topology
        at_ms = move.at_ms + self._state.schedules.calendar_offset_ms
        letters = [
            dead_letter(source, target, record, reason(offset), at_ms, topology=topology)
            async for offset, record in Pacer(self._relay.clock, MOVED_AT_ONCE).each(some.items())
            if record
        ]
        if len(letters) < len(some):
            raise DataLossError("one of them is unreadable", retriable=False)
        return encode_batch(
            [letter._replace(offset=index) for index, letter in enumerate(letters)],
            producer_id=move.producer_id,
            producer_epoch=move.producer_epoch,
            base_sequence=0,
        )
