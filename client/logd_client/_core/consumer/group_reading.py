"""The reading side of a member: taking partitions up and giving them up, what is finished, and
what the application is told of it.

The I/O thread and callers meet here under the fetcher's lock. *In hand* is what a read has
returned and no later read has come back for; *finished* is everything before that, and the only
thing that is committed by itself.
"""

from __future__ import annotations

import copy
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Protocol

from logd_wire import Lease
from logd_wire.batch import INT64_MAX
from logd_wire.errors import ConfigError, ErrorCode, LogdError, RebalanceError

from logd_client._core.consumer.fetch_state import Announcement, News
from logd_client._core.consumer.fetcher import Fetcher
from logd_client._core.consumer.finished_set import Scope
from logd_client._core.consumer.owed import Owed
from logd_client._core.consumer.partition_reader import Hold, PartitionReader, Reset
from logd_client._core.consumer.stall_watch import AtHand
from logd_client._core.producer.batch import ProducerBatch
from logd_client.values import Record, TopicPartition


class FinishedPrefixes(dict[TopicPartition, int]):
    """Offsets of a concurrent run. They are read again when their commit has its turn, since
    another commit may have gone further by then."""


class ChosenOffsets(dict[TopicPartition, int]):
    """Offsets that the application has named. The next reader gets every record from them on."""


class LastOffsets(dict[TopicPartition, int]):
    """Offsets of partitions that are no longer assigned, with the readers that they had."""

    def __init__(self, offsets: Mapping[PartitionReader, int]) -> None:
        super().__init__({reader.tp: offset for reader, offset in offsets.items()})
        self.readers = {reader.tp: reader for reader in offsets}


class Unowned(Protocol):
    """What holds a plain loop's automatic commits behind the sends that belong to no record."""

    def review(self) -> list[ProducerBatch]: ...

    def stored_until(self, reader: PartitionReader) -> int | None: ...


class GroupReading:
    """A member's account of the records in hand, those finished, and the pending callbacks.

    Every method takes the lock itself.
    """

    def __init__(self, fetcher: Fetcher) -> None:
        self._fetcher = fetcher
        self._state = fetcher.state
        self._lock = fetcher.lock
        self.unowned: Unowned | None = None
        #: Why a partition was lost last.
        self._lost: dict[TopicPartition, str] = {}
        #: When the member last gained a partition.
        self.taken_up_ms = -math.inf
        #: Readers in a transaction of `run`, and what may be committed of each; None: nothing.
        self.pinned: dict[PartitionReader, int | None] = {}
        #: From where open or aborted transactions of a plain loop stand for the records.
        self.held_back: Mapping[PartitionReader, int] = {}
        #: Whether the application sends offsets with transactions: nothing is committed by itself.
        self._by_transactions = False
        #: A partition that went before what was returned of it was committed.
        self._gone_uncommitted: TopicPartition | None = None
        #: Whether handlers finish records out of order. Only `run` then knows what is finished.
        self.is_concurrent = False
        #: How long a member that leaves waits for the sends of its handlers; `run` sets it.
        self.sends_wait_s = 0.0
        self.reads_committed = fetcher.state.config.read_committed

    # ---- partitions come and go ----------------------------------------------------------------

    def take_up(self, partitions: Mapping[TopicPartition, tuple[bytes, Reset]], hold: Hold) -> None:
        """Read these too, of the topics with these ids, each from what was committed or from its
        reset."""
        state = self._state
        with self._lock:
            for tp, (topic_id, reset) in partitions.items():
                reader = state.readers[tp] = PartitionReader(tp, reset, topic_id)
                reader.hold = hold
            if state.lease is not None:
                self.taken_up_ms = state.lease.now_ms()
            state.attend_all()
            # A `run` may know better where they begin, and must not wait for a record to say so.
            state.notify()

    def hold(self, partitions: Iterable[TopicPartition], why: Hold) -> None:
        """Hand out nothing of these from now on."""
        with self._lock:
            self._fetcher.shut_outlet()
            for reader in self._readers(partitions):
                reader.hold |= why

    def release(self, partitions: Iterable[TopicPartition], why: Hold) -> None:
        """This is no reason any more to hold these."""
        state = self._state
        with self._lock:
            for reader in self._readers(partitions):
                reader.hold &= ~why
                if reader.has_data:
                    state.make_ready(reader)
                state.attend(reader)

    def in_hand(self, partitions: Iterable[TopicPartition]) -> bool:
        """Whether the application has something of these that it is not done with."""
        with self._lock:
            return any(reader in self._state.in_hand for reader in self._readers(partitions))

    def has_record_calls(self) -> bool:
        """Whether a handler of single records has something in hand."""
        with self._lock:
            in_hand = self._state.in_hand
            return any(self.is_concurrent or each.handed_until is not None for each in in_hand)

    def lose(self, partitions: Iterable[TopicPartition], why: str) -> None:
        """Another member may have these already."""
        self._lost.update(dict.fromkeys(partitions, why))
        self.drop(partitions)

    def drop(self, partitions: Iterable[TopicPartition]) -> None:
        """Read these no more."""
        with self._lock:
            self._fetcher.shut_outlet()
            for reader in self._readers(partitions):
                if self._is_uncommitted(reader):
                    self._gone_uncommitted = reader.tp
                self._state.drop(reader)
            self._state.wake()

    def drop_all(self) -> None:
        self.drop(list(self._state.readers))

    def _readers(self, partitions: Iterable[TopicPartition]) -> list[PartitionReader]:
        readers = self._state.readers
        return [readers[tp] for tp in partitions if tp in readers]

    def may_read_until(self, until_ms: float) -> None:
        """What is assigned may be handed out until then, and no longer."""
        with self._lock:
            lease = self._state.lease
            assert lease is not None
            was_over = lease.over()
            lease.until_ms = until_ms
            if was_over and not lease.over():
                # Whoever waits may have been kept from what is here already.
                self._state.notify()

    def begin(self, now_ms: Callable[[], float], on_finished: Callable[[], None]) -> None:
        """From now on the group says what is read, as long as the lease lasts."""
        with self._lock:
            self._state.lease = self._fetcher.outlet.lease = Lease(now_ms)
            self._state.on_finished = on_finished

    def end(self) -> None:
        """The group says nothing any more."""
        with self._lock:
            self._state.lease = self._fetcher.outlet.lease = None
            self._state.announcements.clear()

    def fail(self, error: LogdError) -> None:
        """Every read raises `error` from now on."""
        with self._lock:
            self._fetcher.shut_outlet()
            self._state.final_failure = error
            self._state.notify()

    # ---- what the application is told ----------------------------------------------------------

    def announce(
        self, news: News, partitions: tuple[TopicPartition, ...], done: Callable[[], None]
    ) -> None:
        """Have the next read tell the application; `done` is called after that."""
        with self._lock:
            self._fetcher.shut_outlet()
            self._state.announcements.append(Announcement(news, partitions, done))
            self._state.notify()

    def next_announcement(self) -> Announcement | None:
        """What the caller has to tell the application now; `announced` when that is done."""
        state = self._state
        if not state.announcements:
            return None
        with self._lock:
            if not state.announcements or state.announcing is not None:
                return None
            state.announcing = state.announcements.popleft()
            return state.announcing

    def announced(self, announcement: Announcement) -> None:
        """The application has returned."""
        with self._lock:
            self._state.announcing = None
            self._state.notify()
        if announcement.news is News.ASSIGNED:
            self.release(announcement.partitions, Hold.ASSIGNING)
        announcement.done()

    def not_announced(self, announcement: Announcement, problem: BaseException) -> None:
        """The application raised `problem`, or was interrupted.

        Of what it gets it is told again by the next read: it may not have come to its `seek`. What
        goes does not wait for another failure, only for who was interrupted."""
        if announcement.news is not News.ASSIGNED and isinstance(problem, Exception):
            self.announced(announcement)
            return
        state = self._state
        with self._lock:
            state.announcing = None
            if announcement.news is News.ASSIGNED:
                held = tuple(tp for tp in announcement.partitions if tp in state.readers)
                announcement.partitions = held
            if announcement.partitions:
                state.announcements.appendleft(announcement)
            state.notify()

    def withdraw(self, news: News, partitions: Iterable[TopicPartition]) -> set[TopicPartition]:
        """Do not tell `news` of these; returns those of which it had not been told yet."""
        gone = set(partitions)
        withdrawn: set[TopicPartition] = set()
        state = self._state
        with self._lock:
            for each in [each for each in state.announcements if each.news is news]:
                withdrawn |= gone & set(each.partitions)
                each.partitions = tuple(tp for tp in each.partitions if tp not in gone)
                if not each.partitions:
                    state.announcements.remove(each)
        return withdrawn

    def being_told_of(self, partitions: Iterable[TopicPartition]) -> bool:
        """Whether the application is inside of a call about any of these."""
        with self._lock:
            announcing = self._state.announcing
            return announcing is not None and not set(partitions).isdisjoint(announcing.partitions)

    def at_hand(self) -> list[AtHand]:
        """What the application has, or could have; nothing while it waits for more."""
        state = self._state
        with self._lock:
            if state.waiters:
                return []
            told = () if state.announcing is None else state.announcing.partitions
            readers = [*self._readers(told), *state.in_hand, *state.ready]
            return sorted({AtHand(each.tp, each.position, each.finished) for each in readers})

    # ---- what is finished ----------------------------------------------------------------------

    def topic_ids(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, bytes]:
        """The topics that positions are in, as far as that is known."""
        with self._lock:
            return {each.tp: each.topic_id for each in self._readers(partitions) if each.topic_id}

    def metadata(
        self, tp: TopicPartition, scope: Scope, offsets: Mapping[TopicPartition, int]
    ) -> str:
        """What the commit of `offsets` stores beside that of `tp`."""
        readers = offsets.readers if isinstance(offsets, LastOffsets) else self._state.readers
        with self._lock:
            if (reader := readers.get(tp)) is None:
                return ""
            finished = None if reader in self.held_back else reader.ahead.begin_commit()
        if reader.metadata or finished is None or isinstance(offsets, ChosenOffsets):
            return reader.metadata
        return finished.text(scope)

    def finished(
        self, partitions: Iterable[TopicPartition] | None = None, *, is_asked: bool = False
    ) -> dict[TopicPartition, int]:
        """What may be committed by itself and is not yet: the offsets to go on from.

        `is_asked`: by the application, whose handler may want to commit its own seek.
        """
        with self._lock:
            if self._by_transactions:
                return {}
            if self.unowned is not None and not is_asked:
                self.unowned.review()
            readers = self._state.readers
            return {
                reader.tp: offset
                for reader in self._readers(list(readers) if partitions is None else partitions)
                if (offset := self._committable(reader, is_asked)) is not None
                and _needs_commit(reader, offset)
            }

    def _committable(self, reader: PartitionReader, is_asked: bool) -> int | None:
        if (offset := self.pinned.get(reader, reader.finished)) is None:
            return None
        offset = min(offset, self.held_back.get(reader, offset))
        if self.unowned is not None and not is_asked:
            until = self.unowned.stored_until(reader)
            offset = offset if until is None else min(offset, until)
        # A call that still runs may yet send, unless a commit has passed it already.
        running_from = math.inf if is_asked else _committed_until(reader)
        return _stored_until(reader, reader.unstored.seek_cap(offset, running_from))

    def stored(self, offsets: Mapping[TopicPartition, int]) -> Mapping[TopicPartition, int]:
        """These offsets, each lowered to its first record with a send that is not stored."""
        lowered: dict[TopicPartition, int] = {}
        with self._lock:
            for reader in self._readers(offsets):
                if (until := _stored_until(reader, offsets[reader.tp])) != offsets[reader.tp]:
                    lowered[reader.tp] = until
                unstored = reader.unstored
                unstored.requested_until = max(unstored.requested_until, until)
        if not lowered:
            return offsets
        # The kind of dict says what the commit stores beside them.
        changed = copy.copy(offsets) if isinstance(offsets, dict) else dict(offsets)
        changed.update(lowered)
        return changed

    def is_beyond_committed(self, tp: TopicPartition, offset: int) -> bool:
        return any(offset > _committed_until(reader) for reader in self.assigned([tp]))

    def unowned_sends(self) -> list[ProducerBatch]:
        """The batches of no record that an automatic commit of what is finished waits for."""
        with self._lock:
            return [] if self.unowned is None else self.unowned.review()

    def with_unstored(self, partitions: Iterable[TopicPartition] | None) -> list[PartitionReader]:
        with self._lock:
            readers = self._readers(self._state.readers if partitions is None else partitions)
        return [each for each in readers if each.unstored]

    def assigned(self, partitions: Iterable[TopicPartition]) -> list[PartitionReader]:
        with self._lock:
            return self._readers(partitions)

    def begin_rebalance(self, partitions: Iterable[TopicPartition], deadline_ms: float) -> None:
        """These may wait for sends, but must leave time for the listener and the last commit."""
        with self._lock:
            # The timeout runs from the first revocation that is still open.
            others = filter(None, (it.unstored.hand_over_ms for it in self._state.readers.values()))
            hand_over_ms = min(others, default=deadline_ms - self.sends_wait_s * 1000)
            for reader in self._readers(partitions):
                reader.unstored.hand_over_ms = hand_over_ms

    def time_for_sends_s(self, reader: PartitionReader) -> float:
        """How much longer a partition that goes may wait for the sends of its handlers."""
        lease, hand_over_ms = self._state.lease, reader.unstored.hand_over_ms
        if lease is None or hand_over_ms is None:
            return self.sends_wait_s
        # A handler that returns late still gets a moment for an output that works.
        return max((hand_over_ms - lease.now_ms()) / 1000, self.sends_wait_s / 10)

    def repeat_unstored(self, reader: PartitionReader) -> int | None:
        """Go back to the first record with a send that is not stored. None: there is none."""
        with self._lock:
            # A seek beyond the end leaves a reader without a position for a moment.
            end = INT64_MAX if reader.position is None else reader.position
            unstored = reader.unstored
            if (offset := unstored.capped(end, None, reader.sought)) == end:
                return None
            unstored.repeats_until = max(unstored.repeats_until, reader.position or 0)
            self._place(reader, offset)
        return offset

    def repeat_owed(self, reader: PartitionReader, owed: Owed) -> None:
        """Between calls: read what is owed before what a seek has asked for."""
        with self._lock:
            if (position := reader.position) is None:
                return
            if (offset := owed.next_offset(position, reader.sought)) != position:
                reader.unstored.repeats_until = max(reader.unstored.repeats_until, position)
                self._place(reader, offset)

    def finish_all(self) -> dict[TopicPartition, int]:
        """The application is done with everything it was handed; the offsets to go on from."""
        if self.is_concurrent:
            return FinishedPrefixes(self.finished(is_asked=True))
        with self._lock:
            state = self._state
            for reader in state.readers.values():
                if reader.handed_until is not None:
                    reader.finished = reader.handed_until
                elif reader.position is not None:
                    reader.finished = reader.position
            return {
                tp: reader.finished
                for tp, reader in state.readers.items()
                if reader.finished is not None and _needs_commit(reader, reader.finished)
            }

    def finish_records(self, records: Iterable[Record[Any, Any]]) -> dict[TopicPartition, int]:
        """The application is done with these, and with what came before them.

        Raises RebalanceError for a record of a partition that is not, or not any more, ours.
        """
        found: dict[TopicPartition, int] = {}
        with self._lock:
            for record in records:
                tp = record.topic_partition
                reader = self._state.readers.get(tp)
                if reader is None or record.offset < reader.first_offset:
                    raise self.not_ours(tp, record.offset)
                found[tp] = max(found.get(tp, -1), record.offset + 1)
                if not self.is_concurrent:
                    reader.finished = max(reader.finished or 0, record.offset + 1)
        if self.is_concurrent:
            return FinishedPrefixes(self.finished(found, is_asked=True))
        return found

    def committed(self, offsets: Mapping[TopicPartition, int], *, is_chosen: bool = True) -> None:
        """The group keeps these. `is_chosen`: they were not taken from what is finished."""
        with self._lock:
            for tp, offset in offsets.items():
                reader = self._state.readers.get(tp)
                if reader is not None:
                    reader.committed = offset
                    reader.ahead.committed()
                    reader.settled = offset
                    if is_chosen and reader.finished is not None:
                        # Whoever committed more than is finished said where to go on: that stays.
                        reader.settled = min(offset, reader.finished)

    def not_ours(self, tp: TopicPartition, offset: int | None = None) -> RebalanceError:
        """The error of a commit for what another member may have by now."""
        where = "" if offset is None else f" at offset {offset}"
        why = self._lost.get(tp)
        because = "" if why is None else f"; it was lost: {why}"
        return RebalanceError(
            f"{tp.topic}[{tp.partition}]{where} is not this member's, or not any more{because}",
            hint="the partition's new owner starts at the committed offset; stop processing the "
            "records already fetched from it, and expect redelivery",
            code=ErrorCode.STALE_MEMBER_EPOCH,
        )

    # ---- transactions --------------------------------------------------------------------------

    def rely_on_transactions(self) -> None:
        """The application sends offsets with a transaction. Raises RebalanceError if that may hold
        results of records whose partition has gone: no offset would stand for them."""
        if self.is_concurrent:
            raise ConfigError(
                "a transaction cannot hold the offsets of a run with concurrency",
                hint="use run(handler, producer=...), and more members for more speed",
            )
        with self._lock:
            self._by_transactions = True
            if self._gone_uncommitted is not None:
                raise self.not_ours(self._gone_uncommitted)

    def go_back(self) -> None:
        """What was returned and is not committed comes again."""
        with self._lock:
            self._gone_uncommitted = None
            readers = [each for each in self._state.readers.values() if self._is_uncommitted(each)]
        for reader in readers:
            reader.returned_until = -1
            self.move(reader, _committed_until(reader))

    def uncommitted(self) -> dict[PartitionReader, int]:
        """Where the records begin that the application's next offsets would stand for."""
        with self._lock:
            readers = self._state.readers.values() if self._by_transactions else ()
            return {each: _committed_until(each) for each in readers if self._is_uncommitted(each)}

    def return_to(self, reader: PartitionReader, offset: int) -> bool:
        """Hand out the records from `offset` again. False: there are none, or it has gone."""
        with self._lock:
            if self._state.readers.get(reader.tp) is not reader or (reader.position or 0) <= offset:
                return False
            self._place(reader, offset)
            reader.ahead.forget()
            reader.returned_until = min(reader.returned_until, offset)
        return True

    def _is_uncommitted(self, reader: PartitionReader) -> bool:
        until = reader.position if reader in self._state.in_hand else reader.returned_until
        return until is not None and until > _committed_until(reader)

    def move(self, reader: PartitionReader, offset: int) -> None:
        """Seek, unless the reader stands there or has gone."""
        with self._lock:
            if self._state.readers.get(reader.tp) is reader and reader.position != offset:
                self._fetcher.move(reader, offset)

    def pin(self, reader: PartitionReader, offset: int | None) -> None:
        """Only `offset` is committed by itself, whatever is finished; None: nothing."""
        with self._lock:
            self.pinned[reader] = offset

    def unpin(self, reader: PartitionReader) -> None:
        with self._lock:
            del self.pinned[reader]

    def roll_back(self, reader: PartitionReader, offset: int | None) -> None:
        """As `settle`, whoever has sought. None: go on where the group says."""
        with self._lock:
            self._place(reader, offset)

    def _place(self, reader: PartitionReader, offset: int | None) -> None:
        state = self._state
        reader.handed_until = None
        if state.readers.get(reader.tp) is reader:
            state.abandon(reader)
            reader.move_to(offset)
            reader.finished = offset
            state.attend(reader)
            state.finish([reader])

    # ---- handlers ------------------------------------------------------------------------------

    def come_back(self) -> None:
        """The application is done with everything that earlier reads have returned."""
        with self._lock:
            self._fetcher.shut_outlet()
            self._state.come_back()

    def is_held(self, reader: PartitionReader) -> bool:
        """Whether the partition is ours still, in the same assignment."""
        with self._lock:
            lease = self._state.lease
            over = lease is not None and lease.over()
            return self._state.readers.get(reader.tp) is reader and not over

    def is_going(self, reader: PartitionReader) -> bool:
        """Whether the partition goes, or has gone, to another member."""
        return bool(reader.hold & Hold.REVOKING) or not self.is_held(reader)

    def is_current(self, reader: PartitionReader, sought: int) -> bool:
        """Whether it is, stays so for now, and nobody has paused it or sought since `sought`."""
        stays = not (reader.paused or reader.hold & Hold.REVOKING)
        return self.is_held(reader) and stays and reader.sought == sought

    def resolve(self, reader: PartitionReader, next_offset: int) -> None:
        """The handler is done with everything below `next_offset`."""
        with self._lock:
            reader.finished = next_offset

    def advance(self, reader: PartitionReader, starts: int, next_offset: int) -> None:
        """As `resolve`, unless a seek or a reset has changed the reader's `starts`."""
        with self._lock:
            if reader.starts == starts:
                reader.finished = next_offset

    def take_unordered(
        self, reader: PartitionReader, starts: int, records: Sequence[Record[Any, Any]]
    ) -> None:
        """Handlers get these, and finish them in any order. `starts` as in `advance`."""
        with self._lock:
            if reader.starts == starts:
                reader.ahead.take(records, reader.finished)

    def finish_unordered(self, reader: PartitionReader, starts: int, offsets: list[int]) -> None:
        """Only a seek brings these records again. `starts` as in `advance`."""
        with self._lock:
            if reader.starts == starts:
                reader.ahead.finish(offsets)

    def is_crowded(self, reader: PartitionReader) -> bool:
        """Whether a commit may have no room to list more unfinished records."""
        with self._lock:
            return reader.ahead.is_crowded(reader.finished or 0, reader.position or 0)

    def drop_buffer(self, reader: PartitionReader) -> None:
        """Give up what a held reader has fetched ahead. It fetches again when it is released."""
        with self._lock:
            self._state.abandon(reader)
            reader.move_to(reader.position)
            self._state.wake()

    def settle(
        self, reader: PartitionReader, next_offset: int | None, *, unless_sought_since: int
    ) -> None:
        """The handler has nothing of `reader` in hand any more.

        `next_offset`: where it goes on if not behind what was read; where somebody has sought
        meanwhile, that counts. What the handler itself has read besides comes again, too.
        """
        state = self._state
        with self._lock:
            reader.handed_until = None
            if state.readers.get(reader.tp) is not reader:
                return
            if next_offset is not None and reader.sought == unless_sought_since:
                state.abandon(reader)
                reader.move_to(next_offset)
                state.attend(reader)
            state.finish([reader])


def _stored_until(reader: PartitionReader, offset: int) -> int:
    return reader.unstored.capped(offset, reader.handed_until or reader.position, reader.sought)


def _needs_commit(reader: PartitionReader, offset: int) -> bool:
    if offset != reader.settled:
        return True
    return offset == reader.committed and reader.ahead.needs_commit(offset)


def _committed_until(reader: PartitionReader) -> int:
    return max(reader.first_offset, -1 if reader.committed is None else reader.committed)
