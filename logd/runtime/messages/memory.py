"""A queue without a log: the same machine, whose turns count as committed at once."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import repeat, takewhile
from operator import itemgetter
from typing import Final, cast

from logd_wire import decode_batch, verify_produced_batch
from logd_wire.errors import DataLossError, LogdError

from logd.model.queue_config import QueueConfig
from logd.native.produced import produced_header
from logd.native.wide import remove_wide
from logd.queues.lengths import check_room
from logd.queues.queue import Queue
from logd.queues.state import State
from logd.queues.steps import Turn
from logd.runtime.messages.memory_budget import Holding, MemoryBudget
from logd.runtime.messages.shared_batches import Encodable, SharedDecoder, SharedEncoder
from logd.runtime.queues.dispatcher import Dispatcher
from logd.runtime.queues.link import FRAME_BYTES, Frame
from logd.runtime.queues.options import options_of
from logd.runtime.queues.turns import TurnScheduler
from logd.runtime.writer.disk_driver import ClockNow
from logd.storage.producers import ProducerState

#: What the interpreter needs for a record, and for each header, beside their bytes.
_RECORD_BYTES: Final = 320
_HEADER_BYTES: Final = 100
#: Producers are nodes, and queues that send dead letters.
_PRODUCERS_MAX: Final = 1_000

#: A record with its size in memory in place of its offset, so that several queues can hold it.
SizedRecord = Encodable
_size_of: Final = itemgetter(0)


def sized_records(batch: bytes) -> list[SizedRecord]:
    """The records of a verified batch."""
    records = []
    for _, timestamp, key, value, headers in decode_batch(batch, verify=False):
        size = _RECORD_BYTES + len(key or b"") + len(value or b"")
        for _name, text in headers:
            size += _HEADER_BYTES + len(text or b"")
        records.append((size, max(timestamp, 0), key, value, headers))
    return records


class MemoryQueue:
    """A queue whose records are in this node's memory, and the `Store` of its dispatcher.

    All such queues of a node share the budget. Each is charged for the records that it holds, even
    where others hold the same objects.
    """

    def __init__(
        self,
        config: QueueConfig,
        budget: MemoryBudget,
        clock: ClockNow,
        *,
        name: str,
        scheduler: TurnScheduler,
        decoder: SharedDecoder[list[SizedRecord]],
        encoder: SharedEncoder,
    ) -> None:
        self.config = config
        self._budget = budget
        self.holding = Holding(name)
        self._decoder = decoder
        self._encoder = encoder
        self._records: dict[int, SizedRecord] = {}
        self._producers = ProducerState(_PRODUCERS_MAX)
        queue = Queue(config, State(remove_wide))
        self.dispatcher = Dispatcher(queue, self, clock, scheduler=scheduler)
        self.dispatcher.queue.state.on_gone = self._forget

    def configure(self, config: QueueConfig) -> None:
        if config is not self.config:
            self.config = config
            self.dispatcher.queue.configure(config, self.dispatcher.clock.monotonic_ms())
            self.dispatcher.wake()

    def produce(
        self, batch: bytes, *, is_move: bool, is_repeated: bool = False, is_follow_up: bool = False
    ) -> None:
        """Raises LogdError."""
        self.dispatcher.check_writable()
        queue = self.dispatcher.queue
        header = produced_header(batch) or verify_produced_batch(batch)
        if self._producers.check(header) is not None:
            return
        options, records = options_of(batch, self.config, header), self._decoder.decode(batch)
        options.ids = ()
        if not is_repeated:
            check_room(queue, self.config, options, ())
        size = sum(map(_size_of, records))
        self._budget.acquire(self.holding, size, is_move=is_move, is_follow_up=is_follow_up)
        first, wall_ms = queue.state.seen_end, self.dispatcher.clock.wall_ms()
        self._producers.record(header, first, wall_ms)
        self._records.update(enumerate(records, first))
        queue.arrive(first, options, wall_ms)
        self.dispatcher.wake()

    def _forget(self, offsets: Sequence[int]) -> None:
        records = map(self._records.pop, offsets, repeat(None))
        self._budget.release(self.holding, sum(map(_size_of, filter(None, records))))

    def close(self, error: LogdError) -> None:
        self.dispatcher.close(error)
        self._forget(list(self._records))

    def write_error(self) -> None:
        return None

    def append(self, turns: Sequence[Turn]) -> None:
        for _ in turns:
            self.dispatcher.written(0)
            self.dispatcher.committed()

    def on_failure(self, error: Exception) -> None:
        self.close(DataLossError("the queue has failed", hint="delete it; see the node's log"))
        raise error

    def cached_frame(self, offsets: Sequence[int]) -> Frame | None:
        first = self._records.get(offsets[0])
        return self._frame(offsets) if first and _size_of(first) <= FRAME_BYTES else None

    async def frame(self, offsets: Sequence[int]) -> Frame:
        return self._frame(offsets)

    def _frame(self, offsets: Sequence[int]) -> Frame:
        records = cast("list[SizedRecord]", list(takewhile(bool, map(self._records.get, offsets))))
        if not records:
            raise DataLossError(f"message {offsets[0]} is gone")
        builder = self._encoder.encode(records, FRAME_BYTES)
        return builder.build(), builder.count
