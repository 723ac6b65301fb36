"""Moves a group for `logd group seek`, in all of its partitions or in those of `-p`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from logd_client import Admin, GroupDescription, Offset, OffsetChange, TopicPartition
from logd_wire.errors import GroupNotFoundError, OffsetOutOfRangeError, UnknownTopicError

from logd.cli.exits import UsageProblem


def existing(admin: Admin, group_id: str) -> GroupDescription | None:
    """None: a seek would create the group."""
    try:
        return admin.describe_group(group_id)
    except GroupNotFoundError:
        return None


def move(
    admin: Admin,
    group_id: str,
    place: Mapping[str, Any],
    topics: Sequence[str],
    numbers: Sequence[int] | None,
    *,
    dry_run: bool,
) -> list[OffsetChange]:
    """Like `alter_group_offsets(**place)`, but `to` may be one offset for every partition, and
    `numbers` limits the move to those partitions of each topic."""
    to = place.get("to")
    if isinstance(to, Mapping):
        offsets = to if numbers is None else _only(to, topics, numbers)
        return admin.alter_group_offsets(group_id, offsets, topics=topics, dry_run=dry_run)
    offset = to if type(to) is int else None
    if offset is None and numbers is None:
        return admin.alter_group_offsets(group_id, **place, topics=topics, dry_run=dry_run)
    if numbers is not None:
        topics = topics or sorted({each.topic for each in admin.group_offsets(group_id)})
        _check_partitions(admin, topics, numbers)
    # For an offset, the preview only finds the partitions and their commits.
    previewed: Mapping[str, Any] = place if offset is None else {"to": Offset.END}
    changes = [
        each if offset is None else replace(each, after=offset)
        for each in admin.alter_group_offsets(group_id, **previewed, topics=topics)
        if numbers is None or each.partition.partition in numbers
    ]
    try:
        offsets = {each.partition: each.after for each in changes}
        admin.alter_group_offsets(group_id, offsets, dry_run=dry_run)
    except OffsetOutOfRangeError as error:
        if offset is not None:
            error.hint = "choose the partitions with --topic and -p; for a time write @TIME"
        raise
    return changes


def _check_partitions(admin: Admin, topics: Sequence[str], numbers: Sequence[int]) -> None:
    for topic in topics:
        count = len(admin.describe_topic(topic).partitions)
        if max(numbers) >= count:
            others = "; choose the topics with --topic" if len(topics) > 1 else ""
            raise UnknownTopicError(
                f"topic {topic!r} has no partition {max(numbers)}",
                hint=f"it has 0 to {count - 1}{others}",
            )


def _only(
    offsets: Mapping[TopicPartition, int], topics: Sequence[str], numbers: Sequence[int]
) -> dict[TopicPartition, int]:
    chosen = {
        each: offset
        for each, offset in offsets.items()
        if each.partition in numbers and (not topics or each.topic in topics)
    }
    if missing := set(numbers) - {each.partition for each in chosen}:
        raise UsageProblem(f"-p: the given offsets have none for partition {min(missing)}")
    return chosen
