"""Offsets by time, and removing what lies before them."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from logd_wire.errors import (
    LogdError,
)

from logd.cli.connection.connect import open_admin, open_consumer, suggest_topic
from logd.cli.exits import UsageProblem
from logd.cli.options import Invocation
from logd.cli.terminal.output import emit
from logd.reports.places import Bound, BoundKind, parse_selection
from logd.reports.times import parse_time_ms
from logd.reports.trim import chosen_partitions, trim_points

if TYPE_CHECKING:
    from logd_client import Consumer, TopicInfo


def parse_before(text: str) -> Bound:
    """The place behind `--before`. Raises UsageProblem."""
    try:
        selection = parse_selection(text, _now_ms())
    except ValueError as error:
        raise UsageProblem(f"--before: {error}") from None
    if selection.until is not None:
        raise UsageProblem(f"--before: {text!r} is a range; give the first record to keep")
    return selection.since


def parse_at(text: str) -> int:
    """Milliseconds of `--at @TIME`. Raises UsageProblem."""
    try:
        return parse_time_ms(text.removeprefix("@"), _now_ms())
    except ValueError as error:
        raise UsageProblem(f"--at: {error}") from None


def _now_ms() -> int:
    return int(time.time() * 1000)


def offsets_at(
    consumer: Consumer[bytes, bytes], info: TopicInfo, timestamp_ms: int
) -> dict[int, int | None]:
    """By partition the first offset at or after the time; None when no record is that late."""
    from logd_client import TopicPartition

    wanted = {TopicPartition(info.name, item.partition): timestamp_ms for item in info.partitions}
    found = consumer.offsets_for_times(wanted)
    return {
        partition.partition: None if answer is None else answer.offset
        for partition, answer in found.items()
    }


def trim_topic(
    invocation: Invocation,
    name: str,
    before: Bound,
    numbers: list[int] | None,
    *,
    dry_run: bool,
) -> None:
    """Trim the chosen partitions and print where each begins now."""
    with open_admin(invocation) as admin:
        try:
            info = admin.describe_topic(name)
        except LogdError as error:
            raise suggest_topic(error, name, invocation) from None
        chosen = chosen_partitions(info, numbers)
        times: dict[int, int | None] = {}
        if before.kind is BoundKind.TIME:
            # The ends in `info` are high watermarks, so the search must reach them too.
            with open_consumer(invocation, isolation_level="read_uncommitted") as consumer:
                times = offsets_at(consumer, info, before.value)
        targets = trim_points(name, chosen, before, times)
        started = {item.partition: item.start_offset for item in info.partitions}
        if not dry_run:
            after = dict(admin.delete_records(name, targets))
        else:
            after = {number: max(targets[number], started[number]) for number in targets}
    rows = [[number, started[number], after[number]] for number in sorted(after)]
    emit(
        invocation,
        document=[
            {"partition": number, "start_offset_before": old, "start_offset": new}
            for number, old, new in rows
        ],
        tables=[("trimmed", ["PARTITION", "START_BEFORE", "START"], rows)],
        names=[f"{name}:{number}" for number, _old, _new in rows],
    )
