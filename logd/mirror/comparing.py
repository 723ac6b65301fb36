"""Reads both logs of a partition, to find out whether they hold the same."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from typing import TYPE_CHECKING, Final

from logd.backups.calls import in_parallel
from logd.mirror.batches import Span
from logd.mirror.continuity import (
    ALL_HASHES,
    Digest,
    MissingKeys,
    SourceChangedError,
    TailComparison,
    digests,
)
from logd.mirror.copied_topic import CopiedTopic
from logd.mirror.fetcher import Fetcher
from logd.mirror.logs import CopyLog, SourceLog, TargetLimits
from logd.mirror.source_errors import SourceUnavailable
from logd.mirror.source_types import Offsets

if TYPE_CHECKING:
    from logd.mirror.source import Source
    from logd.mirror.target import Target

_PARTITIONS_AT_ONCE: Final = 32


async def differences(source: Source, target: Target, topic: CopiedTopic) -> list[str]:
    """What differs in the starts, ends and last records, a line for each such partition."""
    found: dict[int, str] = {}
    limits = TargetLimits()

    async def compare(index: int) -> None:
        logs = SourceLog(fetcher, topic, index), CopyLog(target, limits, topic, index)
        try:
            found[index] = await _difference(*logs, compacts=topic.compacts)
        except SourceChangedError as error:
            found[index] = error.message

    try:
        async with asyncio.TaskGroup() as tasks:
            fetcher = Fetcher(source, tasks)
            await in_parallel(compare, range(topic.partitions), _PARTITIONS_AT_ONCE)
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
    return [f"{topic.name}-{index}: {text}" for index, text in sorted(found.items()) if text]


async def _difference(source: SourceLog, copy: CopyLog, *, compacts: bool) -> str:
    await copy.locate()
    offsets, _ = await source.bounds(copy.end)
    if offsets.high != copy.end:
        return f"the source ends at {offsets.high}, and the copy at {copy.end}"
    if offsets.start != copy.start:
        return f"the source starts at {offsets.start}, and the copy at {copy.start}"
    await check_tail(source, copy, await copy.tail(), offsets.start, compacts=compacts)
    return ""


async def check_tail(
    source: SourceLog, copy: CopyLog, tail: Sequence[Digest], source_start: int, *, compacts: bool
) -> None:
    """Raises SourceChangedError unless the source has `tail` just below the copy's end."""
    comparison = TailComparison(tail, compacts=compacts)
    first = tail[0].offset if tail else copy.start
    await source.scan(max(first, source_start), copy.end, comparison.see)
    comparison.conclude(source_start)


async def check_tombstones(source: SourceLog, copy: CopyLog, source_start: int) -> None:
    """Raises SourceChangedError if the copy keeps a key that the source has deleted and forgotten.

    It may read both logs whole. The fetcher does not count its memory, so run one at a time.
    """
    ranges = [ALL_HASHES]
    while ranges:
        missing = MissingKeys(ranges.pop())
        source_start = await _read_both(source, copy, source_start, missing)
        missing.conclude(source_start)
        ranges += missing.given_up


async def _read_both(
    source: SourceLog, copy: CopyLog, source_start: int, missing: MissingKeys
) -> int:
    """Returns where the source starts afterwards."""

    async def take(span: Span, offsets: Offsets) -> tuple[Span, Offsets]:
        return span, offsets

    offset = max(source_start, copy.start)
    copied = _records(copy, offset)
    ahead = await anext(copied, None)
    while ahead or missing:
        span, offsets = await source.fetch(offset, take)
        source_start = offsets.start
        for batch in span.data_batches:
            for record in digests(batch):
                while ahead and ahead.offset <= record.offset:
                    missing.in_copy(ahead)
                    ahead = await anext(copied, None)
                missing.in_source(record)
        if span.end >= offsets.stable >= copy.end:
            break
        if span.end == offset:
            raise SourceUnavailable(f"the source sends nothing for offset {offset}")
        offset = span.end
    while ahead:
        missing.in_copy(ahead)
        ahead = await anext(copied, None)
    return source_start


async def _records(copy: CopyLog, offset: int) -> AsyncIterator[Digest]:
    while offset < copy.end:
        piece = await copy.read(offset)
        for batch in piece.batches:
            for record in digests(batch):
                yield record
        offset = piece.end
