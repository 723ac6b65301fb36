"""The records that a plain loop has for `with producer.transaction()`, until that is committed.

After an abort they come again with the next read. They do not at once, because a program that
still has them may repeat the transaction.
"""

from __future__ import annotations

import logging
from contextvars import ContextVar
from typing import TYPE_CHECKING, Final

from logd_client._plain_loop.callers import known_caller

if TYPE_CHECKING:
    from logd_client._core.consumer.fetcher import Fetcher
    from logd_client._core.consumer.group_reading import GroupReading
    from logd_client._core.consumer.partition_reader import PartitionReader
    from logd_client._core.producer.transaction import Progress

logger = logging.getLogger("logd.client.consumer")


class Block:
    """One `with producer.transaction()`. Making it enters it in this context."""

    def __init__(self, producer: object, progress: Progress) -> None:
        self.producer, self.progress = producer, progress
        self.is_open = True
        self.consumers: list[TransactionInputs] = []
        _BLOCKS.set((*open_blocks(), self))
        if (caller := known_caller()) is not None:
            for loop in list(caller.outlets):
                if not loop.is_closed:
                    loop.on_transaction(self, caller)

    def end(self) -> None:
        self.is_open = False
        for each in self.consumers:
            each.leave(self)
        self.consumers = []


_BLOCKS: Final[ContextVar[tuple[Block, ...]]] = ContextVar("logd_transactions", default=())


def open_blocks() -> list[Block]:
    return [each for each in _BLOCKS.get() if each.is_open]


class _Input:
    """What one transaction has of one consumer."""

    def __init__(self) -> None:
        #: The first offset of each partition.
        self.firsts: dict[PartitionReader, int] = {}
        #: Whether it covers more than the records in hand.
        self.has_read = False
        self.has_offsets = False
        #: How often the application had sought in each partition when the block ended.
        self.sought: dict[PartitionReader, int] = {}


class TransactionInputs:
    """The transactions that hold back the automatic commits of one consumer."""

    def __init__(self, reading: GroupReading, fetcher: Fetcher) -> None:
        self._reading, self._fetcher = reading, fetcher
        self._inputs: dict[Block, _Input] = {}

    def enter(self, block: Block, firsts: dict[PartitionReader, int]) -> _Input:
        """`block` stands for the records from these offsets on."""
        if (found := self._inputs.get(block)) is None:
            found = self._inputs[block] = _Input()
            block.consumers.append(self)
            # A read inside the block has to be noted.
            self._fetcher.shut_outlet()
        if not firsts.keys() <= found.firsts.keys():
            found.firsts = firsts | found.firsts
            self._publish()
        return found

    def note_read(self, reader: PartitionReader, offset: int) -> None:
        if _BLOCKS.get():
            for block in open_blocks():
                self.enter(block, {reader: offset}).has_read = True

    def note_offsets(self, producer: object) -> None:
        """The open transaction of this producer gets the consumer's offsets."""
        for block in open_blocks():
            if block.producer is producer:
                self.enter(block, {}).has_offsets = True

    def leave(self, block: Block) -> None:
        own = self._inputs[block]
        if block.progress.committed:
            self._inputs = {
                other: each
                for other, each in self._inputs.items()
                if other.producer is not block.producer or _outlasts(other, each, own)
            }
        else:
            own.firsts |= self._reading.uncommitted()
            own.sought = {reader: reader.sought for reader in own.firsts}
            self._fetcher.shut_outlet()
        self._publish()

    def repeat_aborted(self) -> None:
        """Before a read: go back to what aborted transactions had, unless a seek has chosen."""
        if not self._inputs:
            return
        # The oldest is the last to move a reader.
        for block, each in reversed(list(self._inputs.items())):
            if not block.is_open and block.progress.committed is not None:
                if not block.progress.committed:
                    self._repeat(each)
                del self._inputs[block]
        self._publish()

    def _repeat(self, aborted: _Input) -> None:
        for reader, first in aborted.firsts.items():
            if reader.sought == aborted.sought[reader] and self._reading.return_to(reader, first):
                logger.warning(
                    "%s[%d] is read again from offset %d, because its transaction was aborted; "
                    "to skip a record, commit() it",
                    *reader.tp,
                    first,
                )

    def before_commit(self) -> None:
        """`commit` skips what was in hand at an abort, but not all that a transaction has read."""
        self._inputs = {
            block: each for block, each in self._inputs.items() if block.is_open or each.has_read
        }
        self.repeat_aborted()
        self._publish()

    def _publish(self) -> None:
        held: dict[PartitionReader, int] = {}
        for each in list(self._inputs.values()):
            for reader, first in each.firsts.items():
                held[reader] = min(first, held.get(reader, first))
        self._reading.held_back = held


def _outlasts(block: Block, its: _Input, committed: _Input) -> bool:
    """Whether an input still counts after a transaction of its producer, which may be a retry."""
    return not block.progress.committed and its.has_read and not committed.has_offsets
