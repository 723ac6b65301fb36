"""What both consumers share of `read_to_end`: finding the ends, and deciding when it is over."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterable
from typing import Any, Final

from logd_wire.errors import ConfigError, TimeoutError

from logd_client._consumer.membership import Membership
from logd_client._consumer.state import ReadState
from logd_client._core.consumer.end_bound import EndBound, Extent
from logd_client._core.consumer.partition_reader import PartitionReader, Reset
from logd_client._core.consumer.reading_watch import why_unserved
from logd_client._engine.offsets import Spec
from logd_client.read_errors import ReadError, ReadUnknownTopicError, located
from logd_client.values import Record, TopicPartition

#: Positions and assignments arrive without ending a wait, so waits are short.
_WAIT_SECONDS_MIN: Final = 0.002
_WAIT_SECONDS_MAX: Final = 0.1
_GO_ON: Final = "another read_to_end() goes on from there"


class ReadToEnd:
    """One call of `read_to_end`. `find_ends` runs on the I/O thread, the rest on the reader's."""

    def __init__(
        self, state: ReadState, membership: Membership, clock_s: Callable[[], float]
    ) -> None:
        self._engine = state.life.use()
        membership.need_reading(None)
        self._read_state = state
        self._membership = membership
        self._subscription = membership.subscription
        self._clock_s = clock_s
        self._fetcher = fetcher = self._engine.fetcher
        self._assigned = fetcher.assignment() if state.assigned else []
        self._extents: dict[TopicPartition, Extent] = {}
        #: The records that follow the one that `take` returned.
        self.outlet = fetcher.new_outlet()
        self._bound = EndBound(fetcher.state, self._extents, self.outlet, self._topic_id)
        #: The unfinished partitions and their positions at the last wait.
        self._waiting_at: list[tuple[TopicPartition, int | None]] | None = None
        self._waited_s = self._looked_s = 0.0
        self._wakeups = 0

    async def find_ends(self) -> None:
        """Ask for the offsets of every partition that the consumer has, or its group may assign."""
        engine, cluster = self._engine, self._engine.cluster
        with self._fetcher.lock:
            engine.subscriptions.resets.clear()
        if engine.assignment_watch is not None:
            engine.assignment_watch.subscribed()
        names = list(self._subscription.topics)
        if self._subscription.pattern:
            timeout_ms = cluster.config.request_timeout_ms
            await cluster.refresh_until_heard((), all_topics=True, timeout_ms=timeout_ms)
            matches = list(_matching(self._subscription.pattern, cluster.metadata.topics))
            # Asking by name shows which of them have been deleted.
            await cluster.refresh_until_heard(matches, timeout_ms=timeout_ms)
            names += [name for name in matches if cluster.metadata.topics[name].error is None]
        partitions = self._assigned or await engine.partitions_of(names)
        ends, starts = await asyncio.gather(
            engine.offsets(dict.fromkeys(partitions, Spec.latest())),
            engine.offsets(dict.fromkeys(partitions, Spec.earliest())),
        )
        for tp in partitions:
            self._extents[tp] = Extent(self._topic_id(tp), starts[tp].offset, ends[tp].offset)
        if engine.group is None and not self._assigned and self._read_state.started:
            # The periodic refresh may not have found new partitions yet.
            self._fetcher.add(partitions, Reset.EARLIEST)

    def take(self) -> Record[Any, Any] | None:
        """The next record below its end, if there is one now. It finishes the one before."""
        if self._membership.subscription != self._subscription:
            raise _changed("subscription")
        self._check_resets()
        record = self._fetcher.take_below(self._bound)
        if record is not None:
            self._waiting_at = None
        return record

    def wait_until_s(self) -> float | None:
        """When to look again after `take` found nothing; None: everything is read.

        Raises if the ends cannot be reached.
        """
        state, now_s = self._fetcher.state, self._clock_s()
        self._wakeups = state.wakeups
        with state.lock:
            unfinished = self._bound.unfinished()
            partitions = set(state.readers)
            is_interrupted = state.has_announcements or state.closed or bool(state.woken)
        self._check_resets()
        self._check_partitions(partitions)
        if not unfinished and not is_interrupted and self._is_whole_share(partitions):
            return None
        active = [each for each in unfinished if not each.paused]
        if unfinished and not active and not is_interrupted:
            raise ConfigError(
                f"read_to_end() cannot finish: {self._where(unfinished[0])} is paused",
                hint=f"resume() it; {_GO_ON}",
            )
        places = [(each.tp, each.position) for each in active]
        # Time spent in a slow rebalance callback, or suspended, is not the node's.
        step_s = min(now_s - self._looked_s, 2 * _WAIT_SECONDS_MAX)
        waited_s = self._waited_s + step_s if places == self._waiting_at else 0.0
        self._waiting_at, self._waited_s, self._looked_s = places, waited_s, now_s
        self._check_time(active, waited_s)
        return now_s + min(max(waited_s, _WAIT_SECONDS_MIN), _WAIT_SECONDS_MAX)

    def check_wakeup(self) -> None:
        """Raise if `wakeup` has ended the last wait."""
        if self._fetcher.state.wakeups != self._wakeups:
            raise ReadError("wakeup() has interrupted read_to_end()", hint=_GO_ON)

    def _is_whole_share(self, partitions: set[TopicPartition]) -> bool:
        """Whether the group has no further partition for this member. It is asked if need be."""
        watch, missing = self._engine.assignment_watch, self._extents.keys() - partitions
        if watch is None or self._assigned or not missing:
            return True
        # Only the coordinator knows exactly what a pattern matches.
        if watch.confirms({tp for tp in missing if tp.topic in self._subscription.topics}):
            return partitions.issuperset(self._fetcher.assignment())
        watch.ask()
        return False

    def _check_resets(self) -> None:
        """Raise if `auto_offset_reset` has skipped records that were there at the call."""
        resets = self._engine.subscriptions.resets
        while resets:
            with self._fetcher.lock:
                tp, error = resets.popitem()
            extent = self._extents.get(tp)
            if extent is not None and extent.start <= error.offset < extent.end:
                raise error

    def _check_partitions(self, partitions: set[TopicPartition]) -> None:
        if self._assigned and not partitions <= self._extents.keys():
            raise _changed("assignment")
        for tp in self._extents:
            if self._bound.is_deleted(tp):
                raise located(
                    ReadUnknownTopicError,
                    f"topic {tp.topic!r} was deleted during read_to_end()",
                    topic=tp.topic,
                    partition=tp.partition,
                    offset=-1,
                    hint="see `logd topic list`",
                )

    def _check_time(self, active: list[PartitionReader], waited_s: float) -> None:
        config = self._engine.config
        if active:
            if waited_s * 1000 > config.cluster.request_timeout_ms + config.fetch.max_wait_ms:
                raise TimeoutError(
                    f"read_to_end() has waited {waited_s:.0f} s for {self._where(active[0])}: "
                    f"{why_unserved(active[0])}",
                    hint=f"request_timeout_ms sets the wait; {_GO_ON}",
                )
        elif (group := config.group) and (
            waited_s * 1000 > group.session_timeout_ms + group.rebalance_timeout_ms
        ):
            raise TimeoutError(
                f"read_to_end() has waited {waited_s:.0f} s for its group to assign partitions",
                hint=f"see `logd group describe {group.group_id}`",
            )

    def _topic_id(self, tp: TopicPartition) -> bytes:
        topic = self._engine.cluster.metadata.topic(tp.topic)
        return b"" if topic is None else topic.topic_id

    def _where(self, reader: PartitionReader) -> str:
        if reader.position is None:
            return f"{reader.tp.topic}[{reader.tp.partition}]"
        return f"{reader.where()} of {self._extents[reader.tp].end}"


def _changed(what: str) -> ConfigError:
    return ConfigError(
        f"the {what} has changed during read_to_end()", hint="call read_to_end() again after that"
    )


def _matching(pattern: str, names: Iterable[str]) -> Iterable[str]:
    """The names that an RE2 pattern may match: all, if `re` does not know its syntax."""
    try:
        return names if "[:" in pattern else filter(re.compile(pattern).fullmatch, names)
    except re.error:
        return names
