"""Keeps automatic commits behind the sends that belong to no record, such as a thread pool's.

Such a send may be the output of any record that was read, or have nothing to do with the loop. So
an offset is committed once all that were made before it was finished are stored. A failure only
holds commits back at first, because its sender may be about to see it.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Final
from weakref import WeakValueDictionary

from logd_wire.errors import LogdError

from logd_client import _fork, _threads
from logd_client._core.sends import UNOWNED, Progress, Sends

if TYPE_CHECKING:
    from logd_client._core.consumer.partition_reader import PartitionReader
    from logd_client._core.producer.batch import Batching, ProducerBatch

    Finished = dict[PartitionReader, int]

#: How long a sender has to see its failure, before that becomes the error of the loop.
PATIENCE_MS: Final = 10_000.0


class _Holds:
    """The open holds of the process. `UNOWNED` takes notes only while there is one."""

    def __init__(self) -> None:
        #: Also guards the state of each hold. It is taken after a consumer's lock.
        self.lock = _threads.owned_lock()
        self.open: WeakValueDictionary[int, UnownedHold] = WeakValueDictionary()
        _fork.watch(self)

    def forked(self) -> None:
        _fork.free(self.lock)
        self.open.clear()
        self.deal()

    def deal(self) -> None:
        """Give each hold the sends since the last call."""
        sends = UNOWNED.take()
        if not self.open:
            UNOWNED.close()
        elif sends.unstored():
            for hold in self.open.values():
                hold.pass_stored()
                hold.line.append((sends, {}))


_HOLDS: Final = _Holds()


def claim_failures(producer: Batching) -> None:
    """A sender without records has got the failures of this producer from `flush` or `close`."""
    with _HOLDS.lock:
        _HOLDS.deal()
        for hold in _HOLDS.open.values():
            for sends, _ in hold.line:
                sends.claim_failures(producer)


class UnownedHold:
    """One consumer's part. `on_overdue` is called, under its lock, when a read has to raise."""

    def __init__(
        self,
        readers: Callable[[], list[PartitionReader]],
        now_ms: Callable[[], float],
        on_overdue: Callable[[], None],
    ) -> None:
        self._readers, self._now_ms, self._on_overdue = readers, now_ms, on_overdue
        #: Oldest first: sends, and what may be committed once they and all earlier ones are stored.
        self.line: deque[tuple[Sends, Finished]] = deque()
        self._stored: Finished = {}
        #: The highest offsets in `line` and `_stored`.
        self._noted: Finished = {}
        self._overdue_ms = math.inf
        self.is_open = self.is_overdue = False

    def open(self) -> None:
        """Sends count from now on."""
        with _HOLDS.lock:
            _HOLDS.deal()
            _HOLDS.open[id(self)], self.is_open = self, True
            UNOWNED.progress = Progress()

    def close(self) -> None:
        """Later sends do not count."""
        if self.is_open:
            with _HOLDS.lock:
                _HOLDS.deal()
                _HOLDS.open.pop(id(self), None)
                self.is_open = False
                _HOLDS.deal()

    def review(self) -> list[ProducerBatch]:
        """Under the consumer's lock: note what is finished, and return what that waits for."""
        # Before the sends are taken, so that none of these records' is missed.
        finished = {each: at for each in self._readers() if (at := each.finished) is not None}
        with _HOLDS.lock:
            _HOLDS.deal()
            self.line.append((Sends(), finished))
            self._noted = {each: max(at, self._noted.get(each, 0)) for each, at in finished.items()}
            self.pass_stored()
            if not any(sends.failures() for sends, _ in self.line):
                self._overdue_ms = math.inf
            elif not self._places():
                self._drop_failed()
            else:
                self._overdue_ms = min(self._overdue_ms, self._now_ms() + PATIENCE_MS)
            self.is_overdue = self._now_ms() >= self._overdue_ms
            pending = [batch for sends, _ in self.line for batch in sends.pending()]
        if self.is_overdue:
            self._on_overdue()
        return pending

    def note_read(self, reader: PartitionReader, first: int) -> None:
        """Records that are read again have to be finished again."""
        if first < self._noted.get(reader, 0):
            with _HOLDS.lock:
                for offsets in (self._noted, self._stored, *(each for _, each in self.line)):
                    if reader in offsets:
                        offsets[reader] = min(first, offsets[reader])

    def pass_stored(self) -> None:
        while self.line and not self.line[0][0].unstored():
            self._stored = self.line.popleft()[1] or self._stored

    def stored_until(self, reader: PartitionReader) -> int | None:
        """The highest offset that may be committed. None: any."""
        return self._stored_until(reader) if self.is_open or self.line else None

    def _stored_until(self, reader: PartitionReader) -> int:
        return max(self._stored.get(reader, 0), reader.first_offset, reader.committed or 0)

    def _places(self) -> dict[PartitionReader, int]:
        """Where the records begin that the sends in line may belong to."""
        places = {each: self._stored_until(each) for each in self._readers()}
        return {each: offset for each, offset in places.items() if (each.position or 0) > offset}

    def _drop_failed(self) -> None:
        self.line = deque((sends.only_pending(), {}) for sends, _ in self.line)
        self._overdue_ms, self.is_overdue = math.inf, False

    def repeat_failed(self, go_back: Callable[[PartitionReader, int], object]) -> LogdError | None:
        """Go back for a failure that nobody has seen, and return it."""
        with _HOLDS.lock:
            self.is_overdue = False
            failed = [sends for sends, _ in self.line if sends.failures()]
        errors = [error for sends in failed if (error := sends.error()) is not None]
        if not errors:
            return None
        for reader, offset in self._places().items():
            go_back(reader, offset)
        with _HOLDS.lock:
            self._drop_failed()
        return errors[0]
