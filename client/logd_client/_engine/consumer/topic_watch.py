"""Keeps a consumer's metadata fresh, and acts on topics that grow, shrink or are deleted."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping

from logd_wire.errors import BootstrapError, LogdError, UnknownTopicError
from logd_wire.words import counted

from logd_client._core.consumer.fetcher import Fetcher
from logd_client._core.consumer.partition_reader import Reset
from logd_client._core.consumer.subscriptions import Subscriptions
from logd_client._core.refusals import as_refusal_to
from logd_client._engine.cluster import Cluster
from logd_client._engine.tasks import is_idle
from logd_client.read_errors import ReadUnknownTopicError, located
from logd_client.values import TopicPartition

logger = logging.getLogger("logd.client.consumer")


class TopicWatch:
    """The refresher of one consumer's metadata; on the engine's loop.

    `names` are the topics of `Consumer(...)`. `pump` has the engine do all that is due.
    """

    def __init__(
        self,
        cluster: Cluster,
        fetcher: Fetcher,
        subscriptions: Subscriptions,
        names: tuple[str, ...],
        pump: Callable[[], None],
    ) -> None:
        self._cluster = cluster
        self._fetcher = fetcher
        self._subscriptions = subscriptions
        self._names = names
        self._pump = pump
        self._loop = asyncio.get_running_loop()
        self._wanted: dict[str, None] = {}
        #: None until `follow`.
        self._timer: asyncio.TimerHandle | None = None
        #: The latest refresh; the engine cancels it when it closes.
        self.task: asyncio.Task[None] | None = None

    def numbers(self, name: str) -> list[int]:
        """The known partitions of a topic, in order. Raises why it has none."""
        state = self._cluster.metadata.topic(name)
        if state is None or state.error is not None:
            raise _unknown(name, None if state is None else state.error)
        return sorted(state.partitions)

    def refresh(self, names: Mapping[str, None]) -> None:
        """Refresh these topics and those still wanted, unless a refresh is under way."""
        self._wanted.update(names)
        if self._wanted and is_idle(self.task):
            self.task = self._loop.create_task(self._obtain_metadata(), name="logd-client metadata")

    def follow(self, partitions: list[TopicPartition], reset: Reset) -> None:
        """Assign these, and all that their topics gain later. Only the first call counts."""
        if self._timer is None:
            self._fetcher.add(partitions, reset)
            self._refresh_later()

    def stop_following(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _refresh_later(self) -> None:
        max_age = self._cluster.config.metadata_max_age_ms / 1000
        self._timer = self._loop.call_later(max_age, self._refresh_topics)

    def _refresh_topics(self) -> None:
        """Metadata is old: partitions may have been added."""
        self._refresh_later()
        self._wanted.update(dict.fromkeys(self._names))
        self._pump()

    def _follow_partitions(self, names: Iterable[str]) -> None:
        """A partition that came later is new: nothing of it was missed yet."""
        if self._timer is None:
            return
        for name in names:
            state = self._cluster.metadata.topic(name)
            if name in self._names and state is not None and state.error is None:
                found = [TopicPartition(name, number) for number in sorted(state.partitions)]
                self._fetcher.add(found, Reset.EARLIEST)
                self._fetcher.forget(name, state.topic_id, len(found))

    async def _obtain_metadata(self) -> None:
        """Refresh what the subscriptions asked for."""
        await self._cluster.pace_refresh()
        names, self._wanted = list(self._wanted), {}
        try:
            await self._cluster.refresh(names)
        except BootstrapError as error:
            if not self._cluster.metadata.cluster_id:
                self._subscriptions.fail(error)
            else:
                logger.info("no node answers, trying again: %s", error)
        except LogdError as error:
            if not error.retriable:
                self._subscriptions.fail(error)
            logger.info("metadata of %s could not be refreshed: %s", names, error)
        self._follow_partitions(names)
        self._report_unknown(names)
        self._subscriptions.on_metadata()
        self._loop.call_soon(self._pump)

    def _report_unknown(self, names: Iterable[str]) -> None:
        for name in names:
            state = self._cluster.metadata.topic(name)
            if state is None:
                continue
            if state.error is None:
                count = len(state.partitions)
                error = located(
                    ReadUnknownTopicError,
                    f"topic {name!r} has only {counted(count, 'partition')}",
                    topic=name,
                    partition=-1,
                    offset=-1,
                    hint=f"they are 0 to {count - 1}",
                )
                self._subscriptions.on_unknown(name, count, error)
            elif isinstance(state.error, UnknownTopicError) or not state.error.retriable:
                missing = _unknown(name, state.error)
                # It may be made again.
                missing.retriable = isinstance(state.error, UnknownTopicError)
                self._subscriptions.on_unknown(name, 0, missing)


def _unknown(name: str, cause: LogdError | None) -> LogdError:
    if cause is not None and not isinstance(cause, UnknownTopicError):
        return as_refusal_to("READ", name, cause)
    return located(
        ReadUnknownTopicError,
        f"topic {name!r} does not exist",
        topic=name,
        partition=-1,
        offset=-1,
        cause=cause,
        hint=f"see `logd topic list`; create it with `logd topic create {name}`",
    )
