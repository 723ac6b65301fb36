"""Finds how far the objects of a topic reach, without the metadata that committed them."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

from logd_wire.batch import INT64_MAX

from logd.metadata.tier_records import TierPointer
from logd.runtime.pacing import slices
from logd.runtime.ports import Disk
from logd.runtime.tier.folders import Folders
from logd.runtime.tier.requests import Requests
from logd.storage.tier_chain import Listing, chain_of
from logd.storage.tier_objects import TierObject

#: No leader puts more objects side by side, so a run of as many has a committed parent.
_SIDE_BY_SIDE: Final = 4
_LISTINGS_AT_ONCE: Final = 4
_NOTHING: Final = TierPointer()


class Surveyed(NamedTuple):
    """What the bucket has of one partition."""

    pointer: TierPointer
    #: The extremes of the timestamps in its objects; -1: there are none.
    oldest_ms: int
    newest_ms: int
    #: Offsets below the pointer's end whose objects are missing.
    missing: tuple[range, ...]
    #: The object with the highest end, which may lie behind an unfinished upload.
    highest: TierObject | None

    @property
    def left_out(self) -> range:
        end = self.pointer.end_offset
        return range(end, max(end, self.highest.end_offset if self.highest else 0))


async def survey(
    bucket: Requests, disk: Disk, folders: Folders, known: Sequence[TierPointer]
) -> list[Surveyed]:
    """Go on from pointers that were committed once. Partitions may have been added since."""

    async def of_partition(number: int) -> Surveyed:
        await folders.list(number, objects := Listing(), bucket, disk)
        pointer = known[number] if number < len(known) else _NOTHING
        return await disk.read(partial(surveyed, objects, pointer))

    found: list[Surveyed] = []
    for numbers in slices(range(len(known)), _LISTINGS_AT_ONCE):
        found += await asyncio.gather(*map(of_partition, numbers))
    while (added := await of_partition(len(found))).highest:
        found.append(added)
    return found


def surveyed(objects: Listing, known: TierPointer) -> Surveyed:
    start, end, last_id = _continued(objects, known)
    chain = chain_of(objects, range(start, end), last_id, 0)
    return Surveyed(
        TierPointer(start, end, chain.size_from(start), last_id),
        min((each.lowest_ms for each in chain if each.size), default=-1),
        chain.max_time(start),
        tuple(range(each.base_offset, each.end_offset) for each in chain.losses()),
        objects.last_until(INT64_MAX),
    )


def _continued(objects: Listing, known: TierPointer) -> tuple[int, int, int]:
    """The start, the end and the last id of the longest chain that no unfinished upload breaks.

    Whether its objects were committed does not matter: any upload has only committed records.
    """
    found = known.start_offset, known.end_offset, known.last_id
    #: By object, how many lead to it without a gap, and where its partition starts.
    runs = {known.last_id: (_SIDE_BY_SIDE, known.start_offset)} if known.last_id else {}
    for each in objects.since(known.end_offset):
        length, start = runs.get(each.parent_id, (0, found[0]))
        if not each.parent_id and each.base_offset >= known.end_offset:
            # The first upload, or the first behind a trim.
            length = _SIDE_BY_SIDE
            start = each.base_offset if each.base_offset > known.end_offset else known.start_offset
        runs[each.object_id] = length + 1, start
        if length + 1 >= _SIDE_BY_SIDE:
            found = start, each.end_offset, each.object_id
    return found
