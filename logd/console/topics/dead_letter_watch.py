"""Finds the topics with unread dead letters. Only their records' headers tell them from others."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Iterable
from typing import Final, NamedTuple

from logd_client import TopicInfo, TopicPartition
from logd_wire.errors import LogdError

from logd.console.topics.reading import BUFFER_BYTES, Reader, Spans
from logd.console.web import Clients
from logd.model.access import Resource
from logd.reports.activity import Activity
from logd.reports.attention import Finding
from logd.reports.dead_letters import DeadLetter, dead_letter_of, unread_finding

_logger = logging.getLogger("logd.console")

#: How long the overview waits for a round. Its next update has the rest.
WAIT_S: Final = 1.0
_TOPICS_PER_ROUND: Final = 20
#: A topic with dead letters is read again whenever its figures change, and any topic after so long.
_AGAIN_S: Final = 300.0
_AFTER_ERROR_S: Final = 15.0
#: The end of a partition may be markers and aborted records.
_LAST_OFFSETS: Final = 8
#: Beyond so many, offsets are counted in place of records.
_COUNTED_MAX: Final = 1_000


class _Figures(NamedTuple):
    """A topic's number of records, and the lag of each group that reads it."""

    records: int | None
    lags: dict[str, int | None]


class _Verdict(NamedTuple):
    """What a look at one topic has found. `figures` are None if it has no dead letters."""

    again_s: float = 0
    figures: _Figures | None = None
    finding: Finding | None = None


class DeadLetterWatch:
    """One user's knowledge of dead letter topics. It reads only while that user looks."""

    def __init__(self, clients: Clients) -> None:
        self._clients = clients
        self._verdicts: dict[str, _Verdict] = {}
        self._round: asyncio.Task[None] | None = None

    async def findings(self, seen: Activity) -> list[Finding]:
        if seen.unreachable:
            return []
        if self._round is None or self._round.done():
            self._round = asyncio.create_task(self._look(seen), name="logd-console dead letters")
            await asyncio.wait([self._round], timeout=WAIT_S)
        return [each.finding for _, each in sorted(self._verdicts.items()) if each.finding]

    async def close(self) -> None:
        if self._round is not None and self._round.cancel():
            await asyncio.wait([self._round])

    async def _look(self, seen: Activity) -> None:
        # Dead letter topics tend to be quiet and small, so those come first.
        names = [each.name for each in reversed(seen.busiest_topics()) if each.records != 0]
        self._verdicts = known = {name: self._verdicts.get(name, _Verdict()) for name in names}
        names = [name for name in names if _is_due(known[name], seen, name)]
        names.sort(key=lambda name: known[name].again_s)
        due = {name: _figures(seen, name) for name in names[:_TOPICS_PER_ROUND]}
        if not due:
            return
        options = {"auto_offset_reset": "earliest", "fetch_max_bytes": BUFFER_BYTES}
        async with self._clients.consumer(**options) as consumer:
            for name, figures in due.items():
                try:
                    known[name] = await self._verdict(Reader(consumer, name), figures)
                except LogdError as error:
                    _logger.debug("no look for dead letters in %r: %s", name, error)
                    known[name] = known[name]._replace(again_s=time.monotonic() + _AFTER_ERROR_S)

    async def _verdict(self, reader: Reader, figures: _Figures) -> _Verdict:
        again_s = time.monotonic() + _AGAIN_S
        if not await self._may_read(reader.topic):
            return _Verdict(again_s)
        topic = await self._clients.admin.describe_topic(reader.topic)
        if not await _last_letters(reader, await unread_spans(self._clients, reader, topic, ())):
            return _Verdict(again_s)
        unread = await unread_spans(self._clients, reader, topic, figures.lags)
        count = sum(map(len, unread.values()))
        if count > _COUNTED_MAX:
            letters = await _last_letters(reader, unread)
        else:
            letters = await _letters(reader, unread)
            count = len(letters)
        finding = unread_finding(topic.name, count, letters[-1]) if letters else None
        return _Verdict(again_s, figures, finding)

    async def _may_read(self, topic: str) -> bool:
        """Asked first, because a node logs each refused read."""
        who, admin = await self._clients.identity(), self._clients.admin
        if who.mode != "enforced" or who.super_user:
            return True
        return bool(await admin.check_access(who.principal, "READ", Resource.TOPIC, topic))


def _figures(seen: Activity, topic: str) -> _Figures:
    lags = {name: group.lag for name, group in seen.groups.items() if topic in group.topics}
    return _Figures(seen.topics[topic].records, lags)


def _is_due(verdict: _Verdict, seen: Activity, topic: str) -> bool:
    has_changed = verdict.figures is not None and verdict.figures != _figures(seen, topic)
    return has_changed or verdict.again_s <= time.monotonic()


async def unread_spans(
    clients: Clients, reader: Reader, topic: TopicInfo, groups: Iterable[str]
) -> dict[int, range]:
    """The readable offsets that none of `groups` has committed."""
    starts = {TopicPartition(topic.name, it.partition): it.start_offset for it in topic.partitions}
    for group in groups:
        committed = await clients.admin.group_offsets(group)
        starts = {each: max(start, committed.get(each, 0)) for each, start in starts.items()}
    ends = await reader.consumer.end_offsets(starts)
    return {each.partition: range(max(start, 0), ends[each]) for each, start in starts.items()}


async def _last_letters(reader: Reader, spans: Spans) -> list[DeadLetter]:
    longest = max(spans, key=lambda number: len(spans[number]))
    return await _letters(reader, {longest: spans[longest][-_LAST_OFFSETS:]})


async def _letters(reader: Reader, spans: Spans) -> list[DeadLetter]:
    return [it async for records in reader.read(spans) for it in map(dead_letter_of, records) if it]
