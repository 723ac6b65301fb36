"""The offsets before which a trim removes records."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from logd_wire.errors import NotLeaderError, OffsetOutOfRangeError, UnknownTopicError

from logd.reports.places import Bound, BoundKind, place

if TYPE_CHECKING:
    from logd_client import PartitionInfo, TopicInfo


def trim_points(
    name: str, chosen: Sequence[PartitionInfo], before: Bound, found: Mapping[int, int | None]
) -> dict[int, int]:
    """The first offset to keep, by partition. Raises OffsetOutOfRangeError.

    `found` answers a bound that needs a look at the records: a time, as in `place`, or one that
    `counts_records`.
    """
    if before.kind is BoundKind.OFFSET:
        _check_ends(name, before.value, chosen)
    if counts_records(before):
        return {item.partition: found[item.partition] or 0 for item in chosen}
    return {
        item.partition: place(
            before,
            start_offset=item.start_offset,
            end_offset=item.end_offset,
            time_offset=found.get(item.partition),
        )
        for item in chosen
    }


def counts_records(bound: Bound) -> bool:
    """Whether a bound is so many records before the end, such as -10."""
    return bound.kind is BoundKind.END and bound.value < 0


def removed_by(points: Mapping[int, int], chosen: Sequence[PartitionInfo]) -> int:
    """How many offsets a trim at `points` removes."""
    return sum(max(points[each.partition] - each.start_offset, 0) for each in chosen)


def _check_ends(name: str, offset: int, chosen: Iterable[PartitionInfo]) -> None:
    """Raise OffsetOutOfRangeError where a partition ends before `offset`: its leader would refuse
    it, and other partitions would have been trimmed by then."""
    for item in chosen:
        if offset > item.end_offset:
            raise OffsetOutOfRangeError(
                f"{name}[{item.partition}] ends at {item.end_offset}, before {offset}; nothing is "
                "trimmed",
                hint="choose partitions with -p, or --before end for everything there is",
            )


def chosen_partitions(info: TopicInfo, numbers: list[int] | None) -> list[PartitionInfo]:
    """The partitions of these numbers (None: all), each with known offsets: a place counted from an
    unknown start or end would cut anywhere. Raises UnknownTopicError, NotLeaderError."""
    known = {item.partition: item for item in info.partitions}
    for missing in sorted(set(numbers or ()) - known.keys()):
        raise UnknownTopicError(
            f"topic {info.name!r} has no partition {missing}",
            hint=f"it has 0 to {len(known) - 1}",
        )
    chosen = [item for item in info.partitions if numbers is None or item.partition in numbers]
    for item in chosen:
        if item.end_offset < 0:
            raise NotLeaderError(
                f"{info.name}[{item.partition}]: nobody says where it begins and ends; nothing is "
                "trimmed",
                hint="see `logd cluster partitions`, or choose other partitions with -p",
            )
    return chosen
