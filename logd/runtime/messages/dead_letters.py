"""Moves a queue's dead letters to their targets, once each, even through a failover.

    pending -> Moving is committed -> one batch to each target -> Moved

The `Moving` step fixes the jobs, their targets and a producer epoch before anything is sent. A new
leader that finds the step repeats the move. Each move has its own epoch, so its targets recognise
the batch of a repeated move, and refuse one of an earlier move.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Final

from logd_wire import WireRecord, decode_batch, encode_batch
from logd_wire.errors import LogdError
from logd_wire.limits import KIB

from logd.model.messages import dead_letter, dead_letter_targets
from logd.model.topology import QueueRef
from logd.queues.lengths import refuses
from logd.queues.steps import Moved, MoveTarget, Moving
from logd.runtime.messages.producer import EPOCH_MAX, NewProducer
from logd.runtime.messages.relay import Relay, backoff_ms
from logd.runtime.pacing import Pacer
from logd.runtime.queues.dispatcher import Dispatcher
from logd.runtime.queues.fields import Fields
from logd.runtime.queues.link import UNREADABLE
from logd.runtime.queues.roles import MOVED_AT_ONCE, ROLE_HEADERS
from logd.runtime.records.large_level import Metadata, admit_jobs
from logd.runtime.relay_frames import Append

_logger = logging.getLogger("logd.jobs")

#: A move has one frame of records. With a history of deaths added to each, it still fits a batch.
MOVE_JOBS_MAX: Final = 256
#: A move ends with the job that takes its list of targets beyond this size.
_PLAN_BYTES: Final = 256 * KIB


async def read_records(
    dispatcher: Dispatcher, offsets: Sequence[int]
) -> Mapping[int, WireRecord | None]:
    """The records at the first offsets; None for one that is unreadable."""
    try:
        batch, _ = await dispatcher.frame(offsets)
    except UNREADABLE:
        return {offsets[0]: None}
    return dict(zip(offsets, decode_batch(batch), strict=False))


class DeadLetterMover:
    """The `QueueListener` that moves dead letters. It has a task only while some are pending."""

    def __init__(
        self,
        queue_id: bytes,
        dispatcher: Dispatcher,
        relay: Relay,
        new_producer: NewProducer,
        metadata: Metadata,
    ) -> None:
        self._queue_id = queue_id
        self._dispatcher = dispatcher
        self._state = dispatcher.queue.state
        self._relay = relay
        self._metadata = metadata
        self._new_producer = new_producer
        self._running = False

    def before_turn(self) -> None:
        pass

    def on_closed(self) -> None:
        """Nothing to do: the task ends when it finds the dispatcher closed."""

    def on_owed(self) -> None:
        if self._state.pending_dead_letters and not self._running:
            self._running = True
            self._relay.spawn(self._run(), "dead letters")

    async def _run(self) -> None:
        failures = 0
        while self._state.pending_dead_letters and not self._dispatcher.closed:
            try:
                await (self._run_move(self._state.move) if self._state.move else self._plan())
                failures = 0
            except LogdError:
                await self._relay.clock.sleep_ms(backoff_ms(failures := failures + 1))
        self._running = False

    async def _read(self, offsets: Sequence[int]) -> Mapping[int, WireRecord | None]:
        records = await read_records(self._dispatcher, offsets)
        return {at: each and Fields(each).copy(ROLE_HEADERS) for at, each in records.items()}

    async def _plan(self) -> None:
        state = self._state
        records = await self._read(list(islice(state.pending_dead_letters, MOVE_JOBS_MAX)))
        producer_id, epoch = state.mover[0], state.mover[1] + 1
        if producer_id < 0 or epoch > EPOCH_MAX:
            producer_id, epoch = await self._new_producer()
        topology = self._relay.image().topology
        source = topology.queue_by_id(self._queue_id)
        offsets, size = list[int](), 0
        by_target: dict[bytes, list[int]] = {}
        for offset, record in records.items():
            if offset not in state.pending_dead_letters:
                continue
            reason = state.pending_dead_letters[offset].decode()
            targets = (
                dead_letter_targets(topology, source, record, reason) if source and record else ()
            )
            offsets.append(offset)
            for target in targets:
                by_target.setdefault(target.queue_id, []).append(offset)
            size += 32 * len(targets)
            # A queue that refuses what does not fit may never have room for more than one.
            if size > _PLAN_BYTES or any(refuses(each.config) for each in targets):
                break
        if offsets:
            plan = tuple(MoveTarget(target, tuple(some)) for target, some in by_target.items())
            wall_ms = self._dispatcher.clock.wall_ms()
            self._dispatcher.queue.move(Moving(wall_ms, tuple(offsets), producer_id, epoch, plan))

    async def _run_move(self, move: Moving) -> None:
        await self._dispatcher.commit()
        records: dict[int, WireRecord | None] = {}
        while len(records) < len(move.offsets):
            records |= await self._read(move.offsets[len(records) :])
        taken: set[int] = set()
        refused: set[int] = set()
        for each in move.targets:
            topology = self._relay.image().topology
            source, target = (
                topology.queue_by_id(self._queue_id),
                topology.queue_by_id(each.queue_id),
            )
            if source and target:
                some = {offset: records[offset] for offset in each.offsets}
                (taken if await self._send(move, source, target, some) else refused).update(some)
        self._dispatcher.queue.move(Moved(move.at_ms, tuple(sorted(taken - refused))))
        self._dispatcher.wake()

    async def _send(
        self,
        move: Moving,
        source: QueueRef,
        target: QueueRef,
        some: Mapping[int, WireRecord | None],
    ) -> bool:
        """Whether the target has the jobs. Raises LogdError where trying again may help."""
        reasons, topology = self._state.pending_dead_letters, self._relay.image().topology
        letters = [
            dead_letter(
                source, target, record, reasons[offset].decode(), move.at_ms, topology=topology
            )
            async for offset, record in Pacer(self._relay.clock, MOVED_AT_ONCE).each(some.items())
            if record
        ]
        if len(letters) < len(some):
            return False
        try:
            await admit_jobs(self._metadata, letters)
            batch = encode_batch(
                [letter._replace(offset=index) for index, letter in enumerate(letters)],
                producer_id=move.producer_id,
                producer_epoch=move.producer_epoch,
                base_sequence=0,
            )
            await self._relay.channel_to(target.queue_id).ask(
                Append(target.queue_id, batch, is_move=True)
            )
        except LogdError as error:
            if error.retriable:
                raise
            _logger.warning("dead letters of %a stay failed jobs: %s", source.name, error)
            return False
        return True
