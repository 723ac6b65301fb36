"""Tells an outage from the end of the data, when `consumer_timeout_ms` is about to end a read.

A frozen node is as silent as one that has nothing to send, so the leaders are asked.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Final

from logd_wire.errors import BootstrapError, LogdError

from logd_client._core.consumer.fetch_state import FetchState
from logd_client._core.consumer.partition_reader import PartitionReader
from logd_client._core.consumer.reading_watch import why_unserved
from logd_client._engine.offsets import Spec
from logd_client.values import OffsetAndTimestamp, TopicPartition

logger = logging.getLogger("logd.client.consumer")

#: How long the leaders have to answer.
ANSWER_SECONDS: Final = 1.0
_WAIT_SECONDS: Final = 0.005

Offsets = Mapping[TopicPartition, OffsetAndTimestamp]


class OutageCheck:
    """A check that the leaders of a consumer's partitions answer.

    `waits` is for the reader's thread; everything else runs on the engine's loop.
    """

    def __init__(
        self,
        state: FetchState,
        offsets: Callable[[Mapping[TopicPartition, Spec]], Awaitable[Offsets]],
        call_on_loop: Callable[[Callable[[], None]], object],
    ) -> None:
        self._state = state
        self._offsets = offsets
        self._call_on_loop = call_on_loop
        #: The checks under way; the engine cancels them when it closes.
        self.tasks: list[asyncio.Task[str]] = []

    def waits(self, *, may_ask: bool) -> Iterator[float]:
        """Further waits for a record, in seconds, until it is known whether there is an outage.

        After the last one it warns if there is. Without `may_ask`, only known failures count.
        """
        with self._state.lock:
            readers = [r for r in self._state.readers.values() if not (r.paused or r.hold)]
        if may_ask and readers:
            done: list[asyncio.Task[str]] = []
            self._call_on_loop(lambda: self._start(readers).add_done_callback(done.append))
            while not done:
                yield _WAIT_SECONDS
            problem = "" if done[0].cancelled() else done[0].result()
        else:
            problem = _known_failure(readers)
        if problem:
            logger.warning(
                "consumer_timeout_ms ends the read during an outage, so records may be unread: "
                "%s. read_to_end() reads everything or raises",
                problem,
            )

    def _start(self, readers: list[PartitionReader]) -> asyncio.Task[str]:
        task = asyncio.create_task(self._check(readers), name="logd-client outage check")
        self.tasks.append(task)
        task.add_done_callback(self.tasks.remove)
        return task

    async def _check(self, readers: list[PartitionReader]) -> str:
        """What is wrong; empty: nothing."""
        late: list[PartitionReader] = []
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                ends = await self._offsets({each.tp: Spec.latest() for each in readers})
                # A node that has just come back answers before the fetch is tried again.
                while late := [r for r in readers if self._is_late(r, ends[r.tp].offset)]:
                    await asyncio.sleep(_WAIT_SECONDS)
        except LogdError as error:
            return error.message if error.retriable or isinstance(error, BootstrapError) else ""
        except TimeoutError:
            if late:
                return _in_words(late[0])
            topics = ", ".join(sorted({repr(each.tp.topic) for each in readers}))
            return _known_failure(readers) or f"a leader of {topics} does not answer"
        return ""

    def _is_late(self, reader: PartitionReader, end: int) -> bool:
        is_read = self._state.readers.get(reader.tp) is reader
        return is_read and not reader.is_served and max(reader.fetch_offset, 0) < end


def _known_failure(readers: list[PartitionReader]) -> str:
    return next((_in_words(each) for each in readers if each.trouble is not None), "")


def _in_words(reader: PartitionReader) -> str:
    return f"{reader.tp.topic}[{reader.tp.partition}]: {why_unserved(reader)}"
