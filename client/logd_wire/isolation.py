"""What a `read_committed` reader leaves out of whole batches, by their headers alone."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Protocol

from logd_wire.batch import (
    MARKER_BITS,
    TRANSACTIONAL_BIT,
    BatchHeader,
    empty_batch,
    whole_header,
)
from logd_wire.errors import CorruptBatchError

#: The position of the byte of a batch that holds these bits.
_FLAGS_POSITION: Final = 22


class Aborted(Protocol):
    """An aborted transaction in one partition."""

    @property
    def producer_id(self) -> int: ...
    @property
    def first_offset(self) -> int: ...
    @property
    def marker_offset(self) -> int: ...


class AbortedBatches:
    """A test for the batches of some aborted transactions, asked in the order of the log."""

    def __init__(self, aborted: Iterable[Aborted]) -> None:
        #: First offset and marker of each producer's transactions, the earliest last.
        self._spans: dict[int, list[tuple[int, int]]] = {}
        for each in aborted:
            span = each.first_offset, each.marker_offset
            self._spans.setdefault(each.producer_id, []).append(span)
        for spans in self._spans.values():
            spans.sort(reverse=True)

    def holds(self, header: BatchHeader) -> bool:
        """Whether the batch is data of one of them, or its marker."""
        if not header.attributes & TRANSACTIONAL_BIT:
            return False
        spans = self._spans.get(header.producer_id)
        while spans and spans[-1][1] < header.base_offset:
            spans.pop()
        return spans[-1][0] <= header.last_offset if spans else False


def without_aborted(batches: bytes, aborted: Iterable[Aborted]) -> bytes:
    """Return `batches` without those of the transactions.

    The result ends at the same offset: a last batch that goes is replaced by an empty one. What
    follows a header that cannot be read stays, so that its decoder reports it.
    """
    test, view = AbortedBatches(aborted), memoryview(batches)
    parts: list[bytes | memoryview] = []
    kept_from = position = 0
    while position < len(batches):
        try:
            header = whole_header(batches, position)
        except CorruptBatchError:
            break
        begin, position = position, position + header.size
        if not test.holds(header):
            continue
        if kept_from < begin:
            parts.append(view[kept_from:begin])
        kept_from = position
        if position == len(batches):
            parts.append(empty_batch(header.base_offset, header.next_offset, header.leader_epoch))
    return b"".join([*parts, view[kept_from:]]) if kept_from else batches


def pass_markers(batches: bytes, position: int, offset: int) -> tuple[int, int]:
    """Move a position in `batches`, and its offset, behind the markers that come next."""
    while (
        position + _FLAGS_POSITION < len(batches)
        and batches[position + _FLAGS_POSITION] & MARKER_BITS == MARKER_BITS
    ):
        try:
            header = whole_header(batches, position)
        except CorruptBatchError:
            break
        position, offset = position + header.size, header.next_offset
    return position, offset
