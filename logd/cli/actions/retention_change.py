"""Tells what a change of retention deletes, before it is made."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from logd_client import Admin, TopicPartition
from logd_wire.errors import LogdError
from logd_wire.platform.clock import wall_ms

from logd.cli.actions.topic_trim import check_same_topic
from logd.cli.connection.connect import open_admin, open_consumer
from logd.cli.options import Invocation, confirm, will_ask
from logd.reports.retention import RETENTION_SETTINGS, RetentionCut

#: The wait for each answer of the count. A node that is down must not hold up the change.
_PATIENCE_MS: Final = 3_000


def announce_deletions(
    invocation: Invocation,
    admin: Admin,
    name: str,
    settings: Mapping[str, str],
    deleted: Sequence[str],
    *,
    dry_run: bool,
) -> None:
    """Say what goes, and ask at a terminal if anything does."""
    if RETENTION_SETTINGS.isdisjoint([*settings, *deleted]):
        return
    after = admin.alter_topic(name, set_config=settings, delete_config=deleted, validate_only=True)
    with open_admin(invocation, request_timeout_ms=_patience_ms(invocation)) as hasty:
        try:
            cut = RetentionCut.of(hasty.describe_topic(name), after.config)
        except LogdError as error:
            invocation.say(f"This may delete records, which cannot be counted: {error.message}")
            if not dry_run:
                confirm(invocation, f"Change the retention of {name}?")
            return
        if cut is None:
            return
        starts, lags = cut.starts(_offsets(invocation, cut)), None
        with suppress(LogdError):
            lags = hasty.group_lags() if starts else {}
    words = "\n".join(cut.in_words(starts, lags))
    may_delete = starts or any(each.end_offset < 0 for each in cut.topic.partitions)
    if may_delete and not dry_run and will_ask(invocation):
        confirm(invocation, f"{words}\nChange the retention of {name}?")
        check_same_topic(admin, cut.topic)
    else:
        invocation.say(words)


def _patience_ms(invocation: Invocation) -> float:
    """The three waits of a count leave half of --timeout for the change."""
    seconds = invocation.timeout_seconds
    return min(_PATIENCE_MS, seconds * 1000 / 6) if seconds else _PATIENCE_MS


def _offsets(invocation: Invocation, cut: RetentionCut) -> dict[int, int]:
    """A failure must not stop a change that frees a disk; all records then count as expired."""
    if times := cut.times(wall_ms()):
        wanted = {TopicPartition(cut.topic.name, number): ms for number, ms in times.items()}
        with (
            suppress(LogdError),
            open_consumer(
                invocation,
                isolation_level="read_uncommitted",
                request_timeout_ms=_patience_ms(invocation),
            ) as consumer,
        ):
            found = consumer.offsets_for_times(wanted)
            return {each.partition: at.offset for each, at in found.items() if at is not None}
    return {}
