"""The options of a consumer, and its calls that wait for nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any, Unpack

from logd_client._config import AssignmentStrategy, AutoOffsetReset, IsolationLevel, OnCorrupt
from logd_client._consumer.membership import Membership
from logd_client._consumer.state import ReadState, SessionClock
from logd_client._engine.consumer.status import status_of
from logd_client._runtime import Environment
from logd_client._securing import SecurityOptions
from logd_client._user_functions import check_function
from logd_client.rebalance import OnPartitions, RebalanceListener, callbacks_of
from logd_client.values import ConsumerStatus, Deserializer, TopicPartition


class BaseConsumer:
    """The base of both consumers: their options, and the calls that do not wait."""

    _environment: Environment = Environment(clock=SessionClock())
    _can_await = False
    #: Starts the `stop_timeout` of the `run` in progress.
    _on_wakeup: Callable[[], None] | None = None

    def __init__(
        self,
        *topics: str,
        bootstrap_servers: str | Sequence[str] | None = None,
        client_id: str | None = None,
        group_id: str | None = None,
        group_instance_id: str | None = None,
        enable_auto_commit: bool = True,
        auto_commit_interval_ms: float = 5_000,
        session_timeout_ms: float = 45_000,
        rebalance_timeout_ms: float = 60_000,
        partition_assignment_strategy: AssignmentStrategy | None = None,
        client_rack: str | None = None,
        auto_offset_reset: AutoOffsetReset = "error",
        isolation_level: IsolationLevel = "read_committed",
        on_corrupt: OnCorrupt = "stop",
        fetch_max_wait_ms: float = 500,
        fetch_min_bytes: int = 1,
        fetch_max_bytes: int = 50 * 2**20,
        max_partition_fetch_bytes: int = 2**20,
        max_poll_records: int = 500,
        consumer_timeout_ms: float | None = None,
        request_timeout_ms: float = 30_000,
        metadata_max_age_ms: float = 5_000,
        key_deserializer: Deserializer[Any] | None = None,
        value_deserializer: Deserializer[Any] | None = None,
        **security: Unpack[SecurityOptions],
    ) -> None:
        self._read_state = ReadState(
            self._environment,
            topics,
            bootstrap_servers,
            security=security,
            client_id=client_id,
            grouping={
                "group_id": group_id,
                "group_instance_id": group_instance_id,
                "enable_auto_commit": enable_auto_commit,
                "auto_commit_interval_ms": auto_commit_interval_ms,
                "session_timeout_ms": session_timeout_ms,
                "rebalance_timeout_ms": rebalance_timeout_ms,
                "partition_assignment_strategy": partition_assignment_strategy,
                "client_rack": client_rack,
            },
            auto_offset_reset=auto_offset_reset,
            isolation_level=isolation_level,
            on_corrupt=on_corrupt,
            fetch_max_wait_ms=fetch_max_wait_ms,
            fetch_min_bytes=fetch_min_bytes,
            fetch_max_bytes=fetch_max_bytes,
            max_partition_fetch_bytes=max_partition_fetch_bytes,
            max_poll_records=max_poll_records,
            consumer_timeout_ms=consumer_timeout_ms,
            request_timeout_ms=request_timeout_ms,
            metadata_max_age_ms=metadata_max_age_ms,
            key_deserializer=key_deserializer,
            value_deserializer=value_deserializer,
            can_await=self._can_await,
        )
        self._life = self._read_state.life
        self._membership = Membership(self._read_state)
        self._init_waiting()

    def _init_waiting(self) -> None:
        """Set up what a subclass needs in order to wait."""

    # ---- what is read ----------------------------------------------------------------------

    def subscribe(
        self,
        topics: Iterable[str] = (),
        *,
        pattern: str | None = None,
        listener: RebalanceListener | None = None,
        on_assign: OnPartitions | None = None,
        on_revoke: OnPartitions | None = None,
        on_lost: OnPartitions | None = None,
    ) -> None:
        """Have the group share out the partitions of `topics`, and of all topics whose whole name
        matches `pattern` (RE2 syntax); with the next read.

        The callables, or those of the listener, get a list of partitions; with `logd_client.aio`
        they may be coroutines. They run inside of reads, where these run: `on_assign` before
        anything of these partitions is returned, `on_revoke` once the last of them is done with
        and before another member gets them, `on_lost` (`on_revoke`, without one) when another
        member may have them already. What they raise, the read raises; the next one calls
        `on_assign` again, and whatever was cancelled with its read.
        """
        callbacks = callbacks_of(listener, on_assign, on_revoke, on_lost)
        for name in ("on_assign", "on_revoke", "on_lost"):
            check_function(name, getattr(callbacks, name), can_await=self._can_await)
        self._membership.subscribe(topics, pattern, callbacks)

    def subscription(self) -> set[str]:
        """Topics that were subscribed to by name."""
        return set(self._membership.subscription.topics)

    def assign(self, partitions: Iterable[TopicPartition]) -> None:
        """Read exactly these; those that were assigned before keep their positions."""
        self._membership.assign(partitions)

    def pause(self, *partitions: TopicPartition) -> None:
        """Hand out nothing of these until `resume`; records fetched ahead are fetched again."""
        self._read_state.fetcher.pause([self._read_state.known(tp) for tp in partitions])

    def resume(self, *partitions: TopicPartition) -> None:
        """Go on with these."""
        self._read_state.fetcher.resume([self._read_state.known(tp) for tp in partitions])

    def paused(self) -> set[TopicPartition]:
        """What is paused."""
        return self._read_state.fetcher.paused()

    # ---- from anywhere ---------------------------------------------------------------------

    def status(self) -> ConsumerStatus:
        """How this consumer stands, as far as it knows without asking."""
        return status_of(self._life.use())

    def wakeup(self) -> None:
        """End the read that waits now, or the next one; from any thread or a signal handler."""
        state, life = self._read_state, self._life
        if life.engine is None:
            state.woken_early = True
        # The first read may have begun just now, and not have seen that.
        if life.engine is not None and not life.closed:
            state.woken_early = False
            state.fetcher.wakeup()
        if (on_wakeup := self._on_wakeup) is not None:
            on_wakeup()

    def __del__(self) -> None:
        life = getattr(self, "_life", None)
        if life is not None:
            life.dropped()
