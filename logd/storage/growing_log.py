"""The part of a partition's log that grows: append, sync, roll.

One caller at a time may use the methods that write; views may be read by any thread. Three ends:
what is *written* (`written_end`), what is *durable* (`durable_end`), and the high watermark.

A sync is in three steps, so that it can run beside the next writes: `prepare_sync` takes down which
files have unsynced bytes and up to which offset, `SyncPoint.run` syncs them on any thread,
`complete_sync` publishes exactly the offset that was taken down. After a failed sync nothing is
written any more. The `journal` takes its place for small appends; `recovery` describes crashes.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from copy import copy
from functools import partial

from logd_wire import BatchHeader, Buffer, read_header
from logd_wire.batch import INT64_MAX, TRANSACTIONAL_BIT
from logd_wire.errors import (
    ErrorCode,
    LogdError,
    NotLeaderError,
    StorageFullError,
)
from logd_wire.timestamps import with_append_time

from logd.native.counters import LogCounters
from logd.native.segment_runs import stamp_run, verify_run
from logd.storage.config import LogConfig
from logd.storage.epochs import LeaderEpochs, store_epochs
from logd.storage.files import write_plain
from logd.storage.journaling import Journaling
from logd.storage.log_context import LogContext
from logd.storage.open_transactions import OpenTransactions
from logd.storage.planned_write import PlannedWrite
from logd.storage.producers import KnownProducer, ProducerState
from logd.storage.reader import LogView
from logd.storage.recovery import Recovered
from logd.storage.recovery_point import PointDraft, PointFile, remove_point
from logd.storage.segment import RELATIVE_OFFSET_MAX, Segment, SegmentIndex
from logd.storage.segment_list import SegmentList
from logd.storage.snapshots import SnapshotFiles
from logd.storage.sync import SyncPoint, SyncState
from logd.storage.writing import (
    AHEAD_MS_MAX,
    Appended,
    AppendedWithTime,
    BatchWriter,
    is_full,
    may_stay_open,
    next_date,
    places_of,
    roll_is_due,
)


class GrowingLog(LogCounters, ABC):
    """A log's segments, ends and producers. `PartitionLog` adds all that removes or replaces."""

    # What each run of a round reads lies together, which spares misses of the cache.
    __slots__ = (
        "__dict__",
        "__weakref__",
        "_config",
        "_files",
        "_producers",
        "_segments",
        "_sync",
        "_writer",
        "journaling",
        "leader_epoch",
        "start_offset",
    )

    def __init__(self, context: LogContext, config: LogConfig, found: Recovered) -> None:
        self._context = context
        self._files = context.files
        self._config = config
        self._snapshots = SnapshotFiles(context, found.snapshots, newest_is_end=found.report.clean)
        self.start_offset = found.log_start.offset or 0
        self._producers = found.producers
        self._take_producers(found.producers)
        self._segments = SegmentList(found.segments)
        self.written_end = self._segments.active.next_offset
        self.durable_end = self.written_end
        self._sync = SyncState(context)
        self._writer = BatchWriter(context, self._sync)
        self.journaling = Journaling(context, self._sync)
        self.point = PointFile(context, self._segments, self._sync, found.backlog)
        self._publish_context()
        # Counts the changes; a view made of an older version is not kept.
        self._version = 0
        self._view: tuple[int, LogView] | None = None
        # The last timestamp that it gave to a batch.
        self._dated_ms = 0

    @property
    def view(self) -> LogView:
        """What readers may see now. Any thread; the same object until something changes."""
        version, kept = self._version, self._view
        if kept is not None and kept[0] == version:
            return kept[1]
        # The ends are read before the segments. The writer may append meanwhile, and the segments
        # then hold more than the view says, but never less.
        written_end, durable_end = self.written_end, self.durable_end
        view = LogView(
            self._seen_context,
            self._segments.seen,
            self.start_offset,
            durable_end,
            written_end,
            size_bytes=self._segments.size_bytes,
        )
        self._view = (version, view)
        return view

    def _publish_context(self) -> None:
        # A copy: when the log is cut, older views keep the epochs and the damage they knew.
        self._seen_context = copy(self._context)
        #: The newest epoch, -1 before the first.
        self.leader_epoch = self._context.epochs.latest

    def _take_producers(self, producers: ProducerState) -> None:
        producers.transactions.trim(self.start_offset)
        producers.spill_to(self._producers.idle)
        producers.gaps = self._producers.gaps
        self._producers = producers
        #: Those open at the written end. Any thread may look; a cut replaces the object.
        self.transactions: OpenTransactions = producers.transactions

    def stable_end(self, high_watermark: int) -> int | None:
        """Return where committed reading ends, the start of the log at least. Any thread.

        None: it is not known until the high watermark has caught up, as after a start.
        """
        end = self.transactions.stable_end(high_watermark)
        if end is None or end == high_watermark:
            return end
        return max(end, self.start_offset)

    @property
    def producer_state(self) -> ProducerState:
        """What the log remembers of its producers. A cut replaces the object."""
        return self._producers

    def producers(self) -> list[KnownProducer]:
        """Return the producer ids that are remembered. Only for the writer."""
        return self._producers.known()

    def last_epoch(self) -> int:
        """Return the epoch of the last batch; -1: there is none."""
        end = self.written_end
        return self._context.epochs.epoch_at(end - 1) if end > self.start_offset else -1

    @property
    def config(self) -> LogConfig:
        """The settings in force."""
        return self._config

    @property
    def failed(self) -> bool:
        """Whether a write or sync failed; nothing is written any more."""
        return self._sync.failed

    @property
    def is_empty(self) -> bool:
        """Whether there is no batch, not even one that a trim has left below the start."""
        return not self._segments.active.size and len(self._segments.all) == 1

    def end_offset_for_epoch(self, epoch: int) -> tuple[int, int]:
        """Return (largest known epoch <= `epoch`, its end offset); (-1, -1) if there is none."""
        return self.view.end_offset_for_epoch(epoch)

    def begin_epoch(self, leader_epoch: int) -> None:
        """Let `leader_epoch` hold from the end of the log on; durable on return.

        The current epoch again is no change. NotLeaderError: it is older than the current one.
        """
        self._sync.check_usable()
        latest = self._context.epochs.latest
        if leader_epoch == latest:
            return
        if leader_epoch < latest:
            raise NotLeaderError(
                f"leader epoch {leader_epoch} is over: {self._context.directory} is at {latest}",
                code=ErrorCode.FENCED_LEADER_EPOCH,
            )
        epochs = self._context.epochs.begin(leader_epoch, self.written_end)
        self._replace_epochs(epochs)

    def _forget_empty_epochs(self) -> None:
        """Drop the epochs at the end that have no batch; durable on return."""
        epochs = self._context.epochs.cut_from(self.written_end)
        if epochs != self._context.epochs:
            self._replace_epochs(epochs)

    def _replace_epochs(self, epochs: LeaderEpochs) -> None:
        self._sync.guarded(lambda: store_epochs(self._files, self._context.directory, epochs))
        self._context.epochs = epochs
        self._publish_context()
        self._version += 1

    def append(
        self,
        batch: Buffer,
        header: BatchHeader,
        *,
        leader_epoch: int,
        now_ms: int,
        date_ms: int | None = None,
    ) -> Appended:
        """Append one verified batch: stamp it, write it, remember its producer. Not durable yet.

        Its age counts from `now_ms`. `date_ms` is for `LogAppendTime`; None: the same.
        A marker is stored with its transaction's first offset and the stable end.
        Raises FencedError, OutOfOrderSequenceError, TransactionStateError, NotLeaderError (old
        epoch, unknown producer), StorageFullError (nothing was changed; may be tried again),
        StorageFailedError and OSError (the log writes no more).
        """
        if self._sync.failed or leader_epoch != self.leader_epoch:
            self.begin_epoch(leader_epoch)
        stamps = self._config.uses_append_time and not header.is_control
        if header.producer_id >= 0 and header.base_sequence >= 0:
            known = self._producers.check(header)
            if known is not None:
                # Without a journal's entry, the batch is acknowledged only once its file has it.
                self.write_owed()
                next_offset = known.base_offset + header.last_offset_delta + 1
                repeated = Appended(known.base_offset, next_offset, known.append_time_ms, True)
                return AppendedWithTime.of(repeated, known.append_time_ms) if stamps else repeated
        elif header.attributes & TRANSACTIONAL_BIT:
            placed, header = self.transactions.place(batch, header, self.written_end)
            return self._store(placed, header, leader_epoch, now_ms)
        if not stamps:
            return self._store(batch, header, leader_epoch, now_ms)
        earlier_ms = self._dated_ms, self._segments.active.max_timestamp
        self._dated_ms = date_ms = next_date(now_ms if date_ms is None else date_ms, *earlier_ms)
        batch, header = with_append_time(batch, header, date_ms)
        return AppendedWithTime.of(self._store(batch, header, leader_epoch, now_ms), date_ms)

    def append_stored(self, batch: Buffer, header: BatchHeader, *, append_ms: int) -> None:
        """Append one verified batch as another replica has stored it, at the end of this log.

        Its producer is recorded, not judged. Epochs without a batch are forgotten first: nobody
        else has them. Raises as `append`.
        """
        assert header.base_offset == self.written_end, "the caller has checked that"
        if self._sync.failed or header.leader_epoch != self.leader_epoch:
            self.begin_stored_epoch(header.leader_epoch)
        self._store(batch, header, header.leader_epoch, append_ms)

    def begin_stored_epoch(self, leader_epoch: int) -> None:
        """Begin the epoch of the batch that `append_stored` gets next. Raises as `begin_epoch`."""
        self._sync.check_usable()
        self._forget_empty_epochs()
        self.begin_epoch(leader_epoch)

    @abstractmethod
    def _begin_at_start(self) -> None:
        """Go on in a segment that begins at the start of the log, which lies beyond all others."""

    def _store(self, batch: Buffer, header: BatchHeader, epoch: int, now_ms: int) -> Appended:
        base_offset = self.written_end
        if self._segments.active.next_offset < base_offset:
            self._begin_at_start()
        segment = self._segments.active
        if (
            segment.size
            and is_full(segment, header, self.written_end, self._config, now_ms)
            and not self._saves_inodes(base_offset + header.last_offset_delta, now_ms)
        ):
            self._roll()
            segment = self._segments.active
        append_ms = max(now_ms, segment.last_append_ms)
        self._writer.add(segment, batch, header, epoch, append_ms)
        if header.producer_id >= 0 and header.base_sequence >= 0:
            self._producers.record(header, base_offset, append_ms)
        elif header.attributes & TRANSACTIONAL_BIT:
            segment.add_marker(batch, 0, header, base_offset)
            self._producers.record_marker(header, base_offset, append_ms)
        self.written_end = segment.next_offset
        self._version += 1
        return tuple.__new__(Appended, (base_offset, segment.next_offset, append_ms, False))

    def append_run(
        self,
        batches: list[Buffer],
        headers: Sequence[BatchHeader],
        epoch: int,
        now_ms: int,
        *,
        date_ms: int | None = None,
    ) -> list[Appended | LogdError]:
        """Return for each batch what `append` returns or refuses it with. Raises OSError.

        Adjacent ordinary batches share a write.
        """
        results: list[Appended | LogdError] = []
        if self._producers.by_id.spilled:
            # One search finds all producers that are not in memory.
            self._producers.recall(each.producer_id for each in headers)
        runs_fit = True
        while (at := len(results)) < len(batches):
            may_share = runs_fit and at + 1 < len(batches) and epoch == self.leader_epoch
            end = self.tail_end(False) if may_share else None
            run, count = stamp_run(batches, at, end, now_ms) if end else (b"", 0)
            it, offset = headers[at], self.written_end
            try:
                if count:
                    append_ms = self._add_run(run, now_ms)
                    results += places_of(headers[at : at + count], offset, append_ms)
                else:
                    results.append(
                        self.append(
                            batches[at], it, leader_epoch=epoch, now_ms=now_ms, date_ms=date_ms
                        )
                    )
            except StorageFullError as error:
                # The first batches of a run may fit.
                runs_fit = False
                if not count:
                    results.append(error)
                    # A smaller batch may fit, and is checked before the node hears of this refusal.
                    self._producers.note_refusal(
                        it.producer_id, it.producer_epoch, it.base_sequence
                    )
            except LogdError as error:
                results.append(error)
        return results

    def copy_run(self, batches: bytes, start: int, now_ms: int, offset_max: int) -> int:
        """As `append_stored` for the run at the byte `start`, in one write. Returns its size.

        Raises as `_add_run`.
        """
        segment, producers = self._segments.active, self._producers
        if not self._continues_segment(now_ms):
            return 0
        offsets = self.written_end, min(segment.base_offset + RELATIVE_OFFSET_MAX, offset_max)
        room = self._config.segment_bytes - segment.size
        size, spilled = verify_run(
            batches, start, *offsets, room, self.leader_epoch, producers.by_id
        )
        if size:
            producers.recall(spilled)
            self._add_run(memoryview(batches)[start : start + size], now_ms)
        return size

    def _add_run(self, run: bytes | memoryview, now_ms: int) -> int:
        """Write and count stamped batches that continue the log. Returns their append time.

        Raises StorageFullError (nothing was changed), and OSError (the log writes no more).
        """
        segment = self._segments.active
        append_ms = max(now_ms, segment.last_append_ms)
        self._writer.write(segment, (run,), len(run))
        self._producers.count_run(segment, run, append_ms, self._config.index_interval_bytes)
        self.written_end = segment.next_offset
        self._version += 1
        return append_ms

    def _continues_segment(self, now_ms: int) -> bool:
        """False: the next batch may do more than continue its segment and epoch."""
        segment = self._segments.active
        return not (
            self._sync.failed
            or segment.index is None
            or not segment.batches
            or segment.next_offset != self.written_end
            or segment.epoch_starts[-1][0] != self.leader_epoch
            or roll_is_due(segment, self._config, now_ms)
        )

    def tail_end(self, is_journaled: bool) -> tuple[object, ...] | None:
        """What compiled code needs in order to append in place of `append`; `log_end` in tails.h.

        It holds until `_version` changes. None: the next batch may do more than continue the log,
        or an entry of the journal would not make it durable.
        """
        segment, producers, sync = self._segments.active, self._producers, self._sync
        if not self._continues_segment(segment.last_append_ms) or producers.ids_max <= 0:
            return None
        if is_journaled and (self.durable_end < self.written_end or not sync.is_clean):
            return None
        return (
            segment,
            producers.by_id,
            producers.transactions.by_producer,
            segment.base_offset,
            self._config.index_interval_bytes,
            producers.ids_max,
            min(segment.base_offset + RELATIVE_OFFSET_MAX, INT64_MAX),
            self._config.segment_bytes,
            self.leader_epoch,
            min(segment.first_append_ms + self._config.roll_ms, INT64_MAX),
            AHEAD_MS_MAX,
            self._config.uses_append_time,
        )

    @property
    def active_segment(self) -> Segment:
        return self._segments.active

    @property
    def is_open_for_writing(self) -> bool:
        """Whether `plan_owed` has a file to write to."""
        return self._writer.handle is not None

    @property
    def stored_end(self) -> int:
        """The end of what a file has. A full disk can keep the tail's last batches out of all."""
        segment = self._segments.active
        if segment.tail is None or not (owed := segment.tail.owed(segment)[1]):
            return self.written_end
        return max(read_header(owed).base_offset, self.durable_end)

    def plan_owed(self) -> PlannedWrite:
        """The write of what the tail has appended without the journal, for a later sync."""
        segment, handle = self._segments.active, self._writer.handle
        assert handle is not None and segment.tail is not None, "the tail has just appended"
        self._sync.dirty[segment] = handle
        position, owed = segment.tail.owed(segment)
        note_written = partial(segment.tail.note_written, segment, position + len(owed))
        return PlannedWrite(handle.stored, owed, position, note_written)

    def write_owed(self) -> None:
        """Write what the tail owes, on any thread. Raises StorageFullError and OSError."""
        if (segment := self._segments.active).tail is not None:
            self._sync.guarded(lambda: self._context.handles.write_owed(segment))

    def prepare_sync(self) -> SyncPoint | None:
        """Take down what a sync must cover now; None: everything written is durable.

        It is None too while a full disk keeps batches out of their file. None of them has been
        acknowledged, unless the journal has it.
        """
        if self._sync.dirty:
            try:
                self.write_owed()
            except StorageFullError:
                return None
        return self._sync.prepare(self.written_end)

    def complete_sync(self, point: SyncPoint) -> None:
        """Publish what `point` has made durable. Its `run` must have returned."""
        for handle in self._sync.complete(point):
            self._writer.release(handle)
        if point.generation == self._sync.generation and point.end_offset > self.durable_end:
            assert point.end_offset <= self.written_end, "a cut voids the points before it"
            self.durable_end = point.end_offset
            self._version += 1

    def stage(self) -> None:
        """Keep what is appended from here on for the journal, if all before it is durable."""
        if self.durable_end == self.written_end:
            self._sync.stage(self._segments.active)

    def complete_staged(self) -> int:
        """Publish and return the end: what is staged is durable."""
        if (handle := self._sync.complete_staged()) is not None:
            self._writer.release(handle)
        self.durable_end = self.written_end
        self._version += 1
        return self.written_end

    def _sync_now(self) -> None:
        point = self.prepare_sync()
        if point is not None:
            point.run()
            self.complete_sync(point)

    def roll(self) -> None:
        """Seal the active segment if it holds anything, whatever its age."""
        self._sync.check_usable()
        if self._segments.active.size:
            self._roll()

    def maybe_roll(self, now_ms: int) -> bool:
        """Seal the active segment if its first batch is `segment_ms` old; an idle log needs it."""
        is_due = roll_is_due(self._segments.active, self._config, now_ms)
        if not is_due or self._saves_inodes(self.written_end, now_ms):
            return False
        self._sync.check_usable()
        self._roll()
        return True

    def _saves_inodes(self, end_offset: int, now_ms: int) -> bool:
        is_short = self._files.last_space().lacks_inodes
        return is_short and may_stay_open(self._segments.active, end_offset, now_ms)

    def _roll(self) -> None:
        """Begin a new active segment at the end. StorageFullError: the old one stays active."""
        old = self._segments.active
        self._writer.leave_tail(old)
        if old.size and old.index is None:
            self._writer.open(old)
        new = Segment(self._context.directory, self.written_end)
        new.index = SegmentIndex()
        self._sync.guarded(lambda: write_plain(self._files, new.path, b""))
        self._write_snapshot()
        old.sealed = True
        old.write_sidecars(self._files, self._context.identity)
        remove_point(self._files, self._context.directory)
        self._context.handles.count_index(old)
        self._writer.drop()
        self._segments.add(new)
        self._sync.names_changed()
        self._version += 1
        self._sync.bound()

    def _write_snapshot(self) -> None:
        if self._producers.is_incomplete and self.view.damage:
            # The repair replays from the last snapshot that is complete.
            return
        self._snapshots.write(self._producers, self.written_end, self._segments.all[0].base_offset)

    def draft_point(self, room: int) -> PointDraft | None:
        """Begin a recovery point of at most `room` bytes, for `point.install`. Raises OSError."""
        return self.point.draft(self._producers, room)
