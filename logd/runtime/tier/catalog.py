"""Keeps the descriptions of a cluster's topics in the bucket, and reads those of any cluster."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from logd_wire.errors import DataLossError, LogdError, OutcomeUnknownError

from logd.metadata import ClusterImage
from logd.model.ids import TopicId
from logd.runtime.pacing import Pacer, slices
from logd.runtime.quorum.levels import wait_for_metadata
from logd.runtime.tier.context import RETRY_MS, TierContext
from logd.runtime.tier.descriptions import (
    CATALOG,
    Description,
    decode,
    describe,
    description_key,
    encode,
)
from logd.runtime.tier.folders import FOLDER, folders_of
from logd.runtime.tier.ownership import Ownership
from logd.runtime.tier.requests import Requests

_WRITES_AT_ONCE: Final = 4
_READS_AT_ONCE: Final = 16

#: A topic's id and a generation.
_Generation = tuple[TopicId, int]


class Describer:
    """The controller's work. It also covers the topics that were tiered before an upgrade."""

    def __init__(self, context: TierContext, ownership: Ownership) -> None:
        self._context = context
        self._ownership = ownership
        #: What the bucket has had in this term. None: the generation is described as deleted.
        self._written: dict[_Generation, Description | None] = {}
        self._term: int | None = None
        self._in_step_with: ClusterImage | None = None
        self._has_failed = False
        #: Why the last two attempts have failed; empty if they have not.
        self.failure = ""

    async def tend(self, term: int | None) -> None:
        """Write what has changed. `term`: in which this node is the controller, if it is."""
        context, image = self._context, self._context.metadata.image
        if not self._ownership.is_owned:
            term = None
        if term != self._term:
            self._term, self._written, self._in_step_with, self.failure = term, {}, None, ""
        if term is None or image is self._in_step_with or (bucket := context.bucket) is None:
            return
        known = dict.fromkeys([*image.tier.generations.items(), *image.tier.retired])
        self._written = {key: each for key, each in self._written.items() if key in known}
        due = [
            key
            async for key in Pacer(context.clock, 10).each(known)
            if self._ownership.may_change(folders_of(image, *key).own)
            and (key not in self._written or self._written[key] != self._described(image, key))
        ]
        failures: list[str] = []
        for some in slices(due, _WRITES_AT_ONCE):
            failures += filter(None, await asyncio.gather(*(self._try(bucket, it) for it in some)))
        self.failure = failures[0] if failures and self._has_failed else ""
        self._has_failed, self._in_step_with = bool(failures), None if failures else image
        if failures:
            await context.clock.sleep_ms(RETRY_MS)

    def _described(self, image: ClusterImage, key: _Generation) -> Description | None:
        topic_id, generation = key
        if image.tier.generations.get(topic_id) != generation:
            return None
        sources, defaults = image.tier.sources.get(key, ()), self._context.config.topic_defaults
        return describe(image, image.topics[topic_id], sources, defaults)

    async def _try(self, bucket: Requests, key: _Generation) -> str:
        try:
            await self._write(bucket, key)
        except LogdError as error:
            return f"a topic's description is not uploaded: {error}"
        return ""

    async def _write(self, bucket: Requests, key: _Generation) -> None:
        metadata = self._context.metadata
        folder = folders_of(metadata.image, *key).own
        content, tag = await bucket.read_tagged(description_key(folder)) or (b"", None)
        # Neither a deposed controller nor a late put can then replace a newer description.
        await wait_for_metadata(metadata)
        wanted = described = self._described(metadata.image, key)
        if described is None:
            with suppress(DataLossError):
                wanted = decode(folder, content)._replace(is_deleted=True)
        if wanted is not None and encode(wanted) != content:
            await write_description(bucket, folder, wanted, tag)
        self._written[key] = described


async def write_description(
    bucket: Requests, folder: str, described: Description, tag: str | None
) -> None:
    if not await bucket.swap(key := description_key(folder), encode(described), tag):
        raise OutcomeUnknownError(f"the bucket refuses a conditional put of {key}")


async def read_description(bucket: Requests, folder: str) -> Description | None:
    """None: there is none. Raises DataLossError for one that cannot be read."""
    found = await bucket.read_tagged(description_key(folder))
    return None if found is None else decode(folder, found[0])


async def read_catalog(bucket: Requests) -> dict[str, Description | None]:
    """The topics of all clusters by folder, except those taken over. None: it cannot be read."""
    found: dict[str, Description | None] = {}

    async def read(folder: str) -> None:
        try:
            if described := await read_description(bucket, folder):
                found[folder] = described
        except DataLossError:
            found[folder] = None

    async for page in bucket.pages(CATALOG):
        folders = filter(FOLDER.fullmatch, (key.partition("/")[2] for key, _ in page))
        for some in slices(folders, _READS_AT_ONCE):
            await asyncio.gather(*map(read, some))
    taken = {source.folder for each in found.values() if each for source in each.sources}
    return {folder: found[folder] for folder in sorted(found.keys() - taken)}
