"""Reads the records of jobs from a partition's log."""

from __future__ import annotations

import contextlib
from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import chain, islice
from operator import attrgetter
from typing import Final

from logd_wire import (
    RecordView,
    WireRecord,
    decode_batch,
    encode_batch,
    iter_headers,
    iter_records,
    read_header,
)
from logd_wire.batch import CODEC_MASK, CONTROL_BIT
from logd_wire.errors import DataLossError, LogdError
from logd_wire.limits import KIB, MIB

from logd.queues.revisions import Revision
from logd.runtime.ports import Disk
from logd.runtime.queues.link import FRAME_BYTES, LARGE_BYTES, Frame, frame_of
from logd.runtime.queues.revised import revised
from logd.runtime.replicas.partition import Partition
from logd.storage import LogView

#: What lies this near to the end of the log is taken to be in the page cache.
_RECENT_BYTES: Final = 4 * MIB
_READ_BYTES_PER_JOB: Final = 512
_READ_BYTES_MAX: Final = 256 * KIB
#: Scattered jobs need a read each: more of them are read on a thread.
_SCATTERED_INLINE_MAX: Final = 16
#: Fewer jobs in a row are taken from the batch that the reader keeps.
RUN_JOBS_MIN: Final = 128
#: Of the batches from which a frame is made at once.
FRESH_BYTES_MAX: Final = 32 * KIB
_FIELDS: Final = attrgetter(*WireRecord._fields)
_OFFSET: Final = attrgetter("offset")


class JobReader:
    """A reader of the records of one partition's jobs.

    It keeps the batch that it decoded last, because the next job is usually in it.
    """

    def __init__(self, partition: Partition, disk: Disk) -> None:
        self._partition = partition
        self._disk = disk
        # Replaced, never changed: several threads may read it.
        self._kept: Mapping[int, RecordView] = {}
        self._used = False

    @property
    def keeps_batch(self) -> bool:
        return bool(self._kept)

    def tick(self) -> None:
        """Free the batch unless it is in use."""
        if not self._used:
            self._kept = {}
        self._used = False

    def cached_frame(self, offsets: Sequence[int]) -> Frame | None:
        """See `Store.cached_frame`. New jobs are in the log's tail.

        A batch that is leased whole is its own frame.
        """
        tail, first, end = self._partition.tail, min(offsets), max(offsets) + 1
        # A lease of a few jobs must not decode many others.
        records_max = 4 * len(offsets) + 64
        if tail is None or end - first > records_max:
            return None
        found = tail.read(self._partition.log.active_segment, first, FRESH_BYTES_MAX, end)
        if found is None or found[1] < end or len(found[0]) > FRESH_BYTES_MAX:
            return None
        batches, header = found[0], read_header(found[0])
        is_whole = header.base_offset == first and header.last_offset_delta == end - first - 1
        is_plain = not header.attributes and header.base_timestamp >= 0
        if is_whole and is_plain and list(offsets) == list(range(first, end)):
            return batches, len(offsets)
        return _frame_from(batches, offsets, records_max) if len(offsets) < RUN_JOBS_MIN else None

    async def frame(self, offsets: Sequence[int], revisions: Mapping[int, Revision]) -> Frame:
        """See `Store.frame`."""
        view, lowest = self._partition.view, min(offsets)
        is_dense = max(offsets) - lowest < 4 * len(offsets)
        recent = (lowest in self._kept and offsets[-1] in self._kept and is_dense) or (
            (is_dense or len(offsets) <= _SCATTERED_INLINE_MAX)
            and view.size_from(lowest) <= _RECENT_BYTES
        )
        try:
            read = partial(self._frame, view, offsets, revisions)
            return await self._disk.read(read, recent=recent and not revisions)
        except LogdError as error:
            raise self._partition.read_failed(error) from None

    def _frame(
        self, view: LogView, offsets: Sequence[int], revisions: Mapping[int, Revision]
    ) -> Frame:
        if revisions:
            return frame_of(revised(view, self.read(view, offsets), revisions))
        if len(offsets) >= RUN_JOBS_MIN:
            # Reading them one by one tells which job is unreadable.
            with contextlib.suppress(LogdError):
                if len(run := _run_of(view, offsets)) >= RUN_JOBS_MIN:
                    return encode_batch(run, base_offset=offsets[0]), len(run)
        if len(offsets) > _SCATTERED_INLINE_MAX and list(offsets) != sorted(offsets):
            with contextlib.suppress(LogdError):
                if records := _gathered(view, offsets):
                    return frame_of(records)
        return frame_of(self.read(view, offsets))

    def read(self, view: LogView, offsets: Sequence[int]) -> Iterator[RecordView]:
        """The records in the given order; on a reader thread. Raises LogdError."""
        self._used = True
        kept, data = self._kept, b""
        #: Start, end and position of the batches in `data` that are not passed yet, last first.
        ahead: list[tuple[int, int, int]] = []
        for index, offset in enumerate(offsets):
            if offset not in kept:
                while ahead and ahead[-1][1] <= offset:
                    ahead.pop()
                if not ahead or offset < ahead[-1][0]:
                    data = _read(view, offsets, index)
                    ahead = [(h.base_offset, h.next_offset, at) for at, h in iter_headers(data)]
                    ahead.reverse()
                if ahead and (record := _alone(data, ahead[-1], offsets[index : index + 2])):
                    yield record
                    continue
                records = iter_records(data, ahead[-1][2], verify=False) if ahead else ()
                kept = {record.offset: record for record in records}
                # A large job is on no budget here.
                self._kept = kept if len(kept) > 1 or len(data) <= LARGE_BYTES else {}
                if offset not in kept:
                    raise DataLossError(f"{self._partition.name} has no record at offset {offset}")
            yield kept[offset]


def _frame_from(batches: bytes, offsets: Sequence[int], records_max: int) -> Frame | None:
    """None: these batches need more work than the loop can spare, or an error to be told."""
    records: list[WireRecord] = []
    try:
        for position, header in iter_headers(batches):
            if header.attributes & CONTROL_BIT:
                continue
            if header.attributes & CODEC_MASK or header.records_count > records_max:
                return None
            records += decode_batch(batches, position, verify=False)
    except LogdError:
        return None
    by_offset = dict(zip(map(_OFFSET, records), records, strict=True))
    if not all(map(by_offset.__contains__, offsets)):
        return None
    return frame_of(map(by_offset.__getitem__, offsets))


def _gathered(view: LogView, offsets: Sequence[int]) -> list[WireRecord]:
    """The records of about one frame, read in the order of the log; none if they are too large.

    Keys that take turns alternate between batches, which would each be read again and again.
    """
    some = offsets[: FRAME_BYTES // _bytes_of(next(_by_batch(view, offsets[:1])))]
    ascending, found, room = sorted(some), [], 2 * FRAME_BYTES
    for records in _by_batch(view, ascending):
        found += records
        if (room := room - _bytes_of(records)) < 0:
            return []
    by_offset = dict(zip(ascending, found, strict=True))
    return [by_offset[offset] for offset in some]


def _by_batch(view: LogView, offsets: Sequence[int]) -> Iterator[list[WireRecord]]:
    """Copies of the records at ascending offsets, which keep no batch alive. Raises LogdError."""
    index, wanted = 0, set(offsets)
    while index < len(offsets):
        data, before = _read(view, offsets, index), index
        for position, header in iter_headers(data):
            end = bisect_left(offsets, header.next_offset, index)
            if end == index:
                continue
            # A cleaned batch has gaps, so a record may come earlier than its offset says.
            skip = max(header.records_count - (header.next_offset - offsets[index]), 0)
            stop = max(offsets[end - 1] + 1 - header.base_offset, 0)
            near = islice(iter_records(data, position, verify=False), skip, stop)
            records = [WireRecord._make(_FIELDS(each)) for each in near if each.offset in wanted]
            if len(records) != end - index:
                break
            yield records
            if (index := end) == len(offsets):
                return
        if index == before:
            raise DataLossError(f"a job at or behind offset {offsets[index]} has no record")


def _bytes_of(records: Sequence[WireRecord]) -> int:
    """Roughly, and never 0."""
    _, _, keys, values, headers = zip(*records, strict=True)
    parts = chain(keys, values, chain.from_iterable(chain.from_iterable(headers)))
    return 8 * len(records) + sum(map(len, filter(None, parts)))


def _run_of(view: LogView, offsets: Sequence[int]) -> list[WireRecord]:
    """The records of the first jobs, as far as one read has them in a row and uncompressed.

    A backlog is leased in the order of the log, so its frames need no Python for each job.
    """
    run: list[WireRecord] = []
    if not 0 < offsets[RUN_JOBS_MIN - 1] - offsets[0] < 4 * RUN_JOBS_MIN:
        return run
    data = _read(view, offsets, 0)
    for position, header in iter_headers(data) if len(data) <= 2 * FRAME_BYTES else ():
        first = offsets[len(run)]
        if header.next_offset <= first:
            continue
        some = list(range(first, header.next_offset)[: len(offsets) - len(run)])
        is_whole = header.records_count == header.last_offset_delta + 1
        is_plain = is_whole and not header.attributes & CODEC_MASK and header.base_timestamp >= 0
        skip = first - header.base_offset
        if not is_plain or skip < 0 or some != offsets[len(run) : len(run) + len(some)]:
            break
        run += decode_batch(data, position, verify=False)[skip : skip + len(some)]
        if len(run) == len(offsets):
            break
    return run


def _alone(data: bytes, batch: tuple[int, int, int], pair: Sequence[int]) -> RecordView | None:
    """The record of the first job, without indexing its batch, if the second lies elsewhere."""
    start, end, position = batch
    if pair[0] < start or start <= pair[-1] < end:
        return None
    record = next(islice(iter_records(data, position, verify=False), pair[0] - start, None), None)
    # A cleaned batch has gaps.
    return record if record and record.offset == pair[0] else None


def _read(view: LogView, offsets: Sequence[int], index: int) -> bytes:
    """The batch of one job, and those behind it if the next job is near."""
    offset, left = offsets[index], len(offsets) - index - 1
    if offset < view.start_offset:
        return b""
    is_near = left and 0 < offsets[index + 1] - offset < 8
    bytes_max = min(left * _READ_BYTES_PER_JOB, _READ_BYTES_MAX) if is_near else 1
    return view.read(offset, bytes_max=bytes_max, limit_offset=view.written_end_offset).records
