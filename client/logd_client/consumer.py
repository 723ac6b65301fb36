"""The synchronous consumer."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self, TypeVar, Unpack, overload

from logd_wire.errors import ClosedError

from logd_client._config import ConsumerOptions, options_from
from logd_client._consumer.calls import ConsumerCalls
from logd_client._consumer.membership import ON_COMMIT, OnCommit, tell_committed
from logd_client._consumer.state import only_of
from logd_client._consumer.time_search import time_range
from logd_client._consumer.to_end import ReadToEnd
from logd_client._user_functions import check_function
from logd_client.values import Committable, Deserializer, Record, Time, TopicPartition

logger = logging.getLogger("logd.client.consumer")

#: How long `close` waits for the end of its streams.
CLOSE_SECONDS = 10.0

K_co = TypeVar("K_co", covariant=True)
V_co = TypeVar("V_co", covariant=True)
K = TypeVar("K")
V = TypeVar("V")


class Consumer(ConsumerCalls[K_co, V_co]):
    """Reads records of all partitions of `topics`, or of those given to `assign`; with a
    `group_id` those that the group gives to this member of it.

    A partition begins at the position given by a seek, or where its group has committed; without
    both `auto_offset_reset` decides, and its default "error" raises NoOffsetError at the first
    read. Nothing happens before the first use. Times are in milliseconds, sizes in bytes, as the
    names say; `timeout` arguments are seconds.

    In a group what was returned is finished when the reader comes back for more, and only what is
    finished is committed by itself (`enable_auto_commit`), from time to time, when a partition
    goes, and at `close`. Whoever reads with several threads or tasks commits records instead. The
    heartbeat does not depend on the reader: a handler may take as long as it likes, and keeps its
    partitions; only when one of them has to go, it has `rebalance_timeout_ms` to come back.

    * `bootstrap_servers`: addresses of nodes to ask first, as `"a:7171,b:7171"` or a sequence; by
      default those of LOGD_BOOTSTRAP, or else localhost.
    * `client_id`: a name for this client, which nodes show with its connections.
    * `request_timeout_ms`: how long a request waits for its answer.
    * `metadata_max_age_ms`: how soon a consumer without a group finds new partitions.
    * `key_deserializer`, `value_deserializer`: functions that turn the bytes of a key or value into
      an object, in the thread that reads. Without them, both stay bytes.
    * `max_poll_records`: the most records that `getmany` returns, unless the call gives a number.
    * `auto_commit_interval_ms`: the time between automatic commits.
    * `session_timeout_ms`: the group drops a member that it has not heard from for so long.
    * `partition_assignment_strategy`: how the group spreads partitions over its members.
    * `group_instance_id`: the name of a member that keeps its partitions over a restart.
    * `client_rack`: where this consumer runs; among members with equally few partitions the group
      prefers one in a rack of a partition's replicas.
    * `isolation_level`: "read_committed" leaves out aborted transactions, and a partition ends
      where its oldest open one begins; "read_uncommitted" returns the records of both.
    * `on_corrupt`: "stop" raises DataLossError or CorruptBatchError (with topic, partition,
      offset) before data that cannot be read; "skip" logs it and goes on behind it.
    * `fetch_max_bytes`: what one node may send ahead of the reader.
    * `max_partition_fetch_bytes`: what a node sends of one partition at a time, or one batch if
      that is larger.
    * `fetch_min_bytes`, `fetch_max_wait_ms`: a node holds records back until it has so many bytes,
      but not for longer than this.
    * `consumer_timeout_ms`: iteration and `run` end when so long no record came. In a group it
      counts from when the member has its partitions. If an outage is the cause, a warning is
      logged; `read_to_end` is the way to read everything.
    """

    if TYPE_CHECKING:
        # Type checkers infer the types of keys and values only from overloads of this class.

        @overload
        def __init__(
            self: Consumer[bytes, bytes],
            *topics: str,
            bootstrap_servers: str | Sequence[str] | None = ...,
            **options: Unpack[ConsumerOptions],
        ) -> None: ...
        @overload
        def __init__(
            self: Consumer[K, bytes],
            *topics: str,
            bootstrap_servers: str | Sequence[str] | None = ...,
            key_deserializer: Deserializer[K],
            **options: Unpack[ConsumerOptions],
        ) -> None: ...
        @overload
        def __init__(
            self: Consumer[bytes, V],
            *topics: str,
            bootstrap_servers: str | Sequence[str] | None = ...,
            value_deserializer: Deserializer[V],
            **options: Unpack[ConsumerOptions],
        ) -> None: ...
        @overload
        def __init__(
            self: Consumer[K, V],
            *topics: str,
            bootstrap_servers: str | Sequence[str] | None = ...,
            key_deserializer: Deserializer[K],
            value_deserializer: Deserializer[V],
            **options: Unpack[ConsumerOptions],
        ) -> None: ...
        def __init__(self, *arguments: Any, **options: Any) -> None: ...

    @classmethod
    def from_config(cls, conf: Mapping[str, Any], *topics: str) -> Consumer[Any, Any]:
        """Make one from Kafka's dotted names, such as `{"bootstrap.servers": "localhost:7171"}`."""
        made: Consumer[Any, Any] = cls(*topics, **options_from("Consumer", conf))
        return made

    # ---- reading ---------------------------------------------------------------------------

    def __iter__(self) -> Iterator[Record[K_co, V_co]]:
        """Records as they come. Ends after `consumer_timeout_ms` without one (None: never), after
        `wakeup`, and when the consumer is closed meanwhile."""
        state, fetcher = self._read_state, self._read_state.fetcher
        while True:
            # Not started: another subscription is to take effect.
            if state.started:
                yield from fetcher.outlet
            try:
                record = fetcher.take_one() if state.started else None
                if record is None:
                    record = self._wait_unless_idle()
            except ClosedError:
                return
            if record is None:
                return
            yield record

    def read_to_end(self) -> Iterator[Record[K_co, V_co]]:
        """Every record from the current positions to the ends that the partitions have at this
        call; in a group, of this member's partitions. Later records are left for the next read.

        It raises rather than end early: TimeoutError after `request_timeout_ms` without progress,
        OffsetOutOfRangeError if retention overtakes it, ConfigError if only paused partitions are
        left, ReadError after `wakeup`, ClosedError after `close`. `consumer_timeout_ms` does not
        apply.
        """
        read = ReadToEnd(self._read_state, self._membership, self._environment.monotonic_s)
        self._life.run(read.find_ends(), "read_to_end")
        return self._records_to_end(read)

    def read_between(
        self, since: Time | None, until: Time | None = None
    ) -> Iterator[Record[K_co, V_co]]:
        """Every record with a timestamp at or after `since` and before `until`, whatever the order
        of the timestamps. None leaves that side open.

        It covers what the partitions hold when the loop begins, each in the order of its offsets,
        and moves the positions. Raises ConfigError with a `group_id`, and as `read_to_end` does.
        """
        times = time_range(since, until)
        for offsets in self.offsets_between(self._offsets_to_replay(), *times):
            read = ReadToEnd(self._read_state, self._membership, self._environment.monotonic_s)
            self._life.run(read.narrow_to(offsets), "read_between")
            yield from (it for it in self._records_to_end(read) if times.holds(it.timestamp_ms))

    def _records_to_end(self, read: ReadToEnd) -> Iterator[Record[K_co, V_co]]:
        fetcher = self._reader()
        while True:
            self._tell()
            if (record := read.take()) is not None:
                yield record
                yield from read.outlet
            elif (deadline := read.wait_until_s()) is None:
                return
            elif not self._wait(fetcher, None, deadline):
                read.check_wakeup()

    def getone(
        self, *partitions: TopicPartition, timeout: float | None = None
    ) -> Record[K_co, V_co] | None:
        """The next record (of `partitions`, if given); None after `timeout` seconds or `wakeup`."""
        record = None if partitions else self._read_state.take_decoded()
        if record is None:
            record = self._reader().take_one(only_of(partitions))
        return self._wait_one(only_of(partitions), timeout) if record is None else record

    # ---- commits ---------------------------------------------------------------------------

    def commit_async(self, offsets: Committable = None, callback: OnCommit | None = None) -> None:
        """The same without waiting. `callback` is called on the client's I/O thread: it must not
        block. A partition's commits are made in the order of the calls, and those that wait are
        merged.

        Raises ConfigError if `callback` is a coroutine or generator function.
        """
        check_function(ON_COMMIT, callback, can_await=False)
        engine = self._life.use()
        wanted = self._membership.offsets_of(engine, offsets)
        future = self._life.submit(engine.commit_merged(wanted))

        def tell(done: Future[None]) -> None:
            try:
                tell_committed(done, wanted, callback)
            except BaseException:
                # SystemExit too: it would end the I/O thread, and with it every client.
                logger.exception("a callback of commit_async failed")

        # Not here, where it may be done already: the callback may want a lock that we hold.
        self._life.call_soon(lambda: future.add_done_callback(tell))

    # ---- the end ---------------------------------------------------------------------------

    def close(self) -> None:
        """Stop reading; a read that waits ends. A group is told, what is finished committed, and
        partitions go to the other members at once. Idempotent.

        A signal handler that interrupts a read may call it: where that read is in the way, the
        consumer is closed once it goes on, and nobody calls `on_revoke`."""
        may_wait = self._read_state.may_wait()
        try:
            if may_wait:
                self._hand_over()
        finally:
            engine = self._life.end()
            if engine is not None:
                engine.fetcher.close()
                self._life.close(engine)
            if may_wait and not self._life.wait_closed(CLOSE_SECONDS):
                logger.warning(
                    "close() gave up waiting after %g s; records whose commit is still under way "
                    "may be read again",
                    CLOSE_SECONDS,
                )

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc_value: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._membership.end_block(exc_value)
        self.close()
