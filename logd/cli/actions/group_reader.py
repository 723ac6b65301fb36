"""Reading as a member of a group, independent of how records are shown."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from logd_wire.backoff import doubled
from logd_wire.errors import LogdError

from logd.cli.actions.range_reader import RECORDS_PER_POLL, joined
from logd.cli.exits import UsageProblem
from logd.reports.places import NAMED, START

if TYPE_CHECKING:
    from logd_client import Admin, Consumer, TopicPartition

_POLL_SECONDS = 0.5
#: The end shows after an empty poll, so with an end polls start this short and then double.
_FIRST_POLL_SECONDS = 0.01


def reset_of(offset: str) -> str:
    """Raises UsageProblem for a place that is not for groups."""
    if offset not in NAMED:
        raise UsageProblem(
            f"-o {offset} with -g: a group resumes at its committed offsets, and -o start or end "
            "applies only if it has none; reset them with `logd group seek`"
        )
    return "earliest" if NAMED[offset] == START else "latest"


def replay_hint(
    admin: Admin,
    consumer: Consumer[bytes, bytes],
    group: str,
    partitions: Collection[TopicPartition],
) -> str | None:
    """How to replay, if the group's commits keep `-o start` from reading from the start."""
    try:
        committed = admin.group_offsets(group)
        starts = consumer.beginning_offsets([each for each in partitions if each in committed])
    except LogdError:
        # The read that follows waits for the cluster, or reports the error.
        return None
    topics = sorted({each.topic for each, start in starts.items() if committed[each] > start})
    if not topics:
        return None
    from logd.reports.commands import command_on

    options = [word for topic in topics for word in ("--topic", topic)]
    seek = command_on(("group", "seek"), group, "--to", "start", *options, "-y")
    return (
        f"group {group!r} continues from its committed offsets, not from the start; "
        f"to replay, leave out -g or first run `{seek}`"
    )


def read_as_member(
    consumer: Consumer[bytes, bytes],
    ends: Mapping[TopicPartition, int] | None,
    wanted: Callable[[Any], bool] | None,
    number: int | None,
    stopped: Callable[[], bool],
) -> Iterator[list[Any]]:
    """Yield lists of records of what the group assigns, until the group has come to `ends` (None:
    on and on), `number` of them came, or `stopped()`. What was yielded is finished when the next
    is asked for.
    """
    left = number
    seconds = shortest = _POLL_SECONDS if ends is None else _FIRST_POLL_SECONDS
    while (left is None or left > 0) and not stopped():
        count = RECORDS_PER_POLL if left is None else min(left, RECORDS_PER_POLL)
        batches = consumer.getmany(timeout=seconds, max_records=count)
        records = joined(batches.values(), wanted)
        yield records
        if left is not None:
            left -= len(records)
        seconds = shortest if batches else doubled(seconds, shortest, _POLL_SECONDS)
        if ends is None or batches:
            continue
        # A member without partitions may still be joining.
        if (consumer.assignment() or seconds == _POLL_SECONDS) and _has_reached(consumer, ends):
            return
    # The last of them are shown: coming back for more finishes them, and nothing more is shown.
    consumer.getmany(timeout=0, max_records=1)


def _has_reached(consumer: Consumer[bytes, bytes], ends: Mapping[TopicPartition, int]) -> bool:
    """Whether the members are past the ends: this one by its positions, others by their commits."""
    ours = consumer.assignment()
    for partition, end in ends.items():
        if partition in ours:
            reached: int | None = consumer.position(partition)
        else:
            reached = consumer.committed(partition)
        if end > 0 and (reached is None or reached < end):
            return False
    return True
