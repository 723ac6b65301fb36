"""What `-o` means for the partitions of a command, and what to tell its user about that."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from logd_wire.platform.clock import wall_ms

from logd.cli.actions.range_reader import Range, offset_of_last
from logd.cli.connection.connect import open_consumer
from logd.cli.exits import UsageProblem
from logd.reports.places import Bound, BoundKind, Selection, parse_selection

if TYPE_CHECKING:
    from logd_client import TopicPartition

    from logd.cli.options import Invocation


def parsed_selection(invocation: Invocation, offset: str | None) -> Selection:
    """Raises UsageProblem."""
    try:
        selection = parse_selection("start" if offset is None else offset, wall_ms())
    except ValueError as error:
        raise UsageProblem(f"-o: {error}") from None
    if selection.is_reversed:
        invocation.say(f"-o {offset} ends before it begins, so it is empty: swap its two ends")
    return selection


def last_records(
    invocation: Invocation,
    admin: Any,
    partitions: list[TopicPartition],
    selection: Selection,
    level: str | None,
) -> dict[tuple[TopicPartition, Bound], int]:
    """The offsets that bounds such as -10 mean where decisions, markers or gaps take up offsets."""
    bounds = [each for each in selection.bounds() if each.kind is BoundKind.END and each.value]
    topics = {each.topic for each in partitions} if bounds else set()
    queues = {topic for topic in topics if "queue" in admin.describe_topic(topic).config}
    if not topics:
        return {}
    with open_consumer(invocation, isolation_level=level) as consumer:
        return {
            (partition, bound): offset_of_last(
                consumer, partition, -bound.value, is_queue=partition.topic in queues
            )
            for partition in partitions
            for bound in bounds
        }


def warn_about_missing(invocation: Invocation, ranges: dict[TopicPartition, Range]) -> None:
    for partition, limits in sorted(ranges.items()):
        if 0 <= limits.since < limits.start_offset and limits.position == limits.start_offset:
            invocation.say(
                f"{partition.topic}[{partition.partition}]: offsets below {limits.start_offset} "
                "are gone (trimmed or past retention); reading from there"
            )
    if ranges and all(limits.since > limits.position for limits in ranges.values()):
        since = max(limits.since for limits in ranges.values())
        end = max(limits.position for limits in ranges.values())
        invocation.say(
            f"there is no offset {since} yet: the end is at {end} (for a time write @{since})"
        )
