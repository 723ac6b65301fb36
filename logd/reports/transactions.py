"""The document of a transactional id, and the words for a transaction that stays open."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING, Any

from logd.reports.groups import partition_name

if TYPE_CHECKING:
    from logd_client import TransactionInfo

_PARTITIONS_NAMED_MAX = 3


def age_ms(found: TransactionInfo, now_ms: int) -> int | None:
    """For how long the transaction has been open; None: the id has none."""
    return None if found.start_time_ms is None else max(now_ms - found.start_time_ms, 0)


def transaction_document(found: TransactionInfo, now_ms: int) -> dict[str, Any]:
    """An id with its open transaction."""
    return {
        "transactional_id": found.transactional_id,
        "state": found.state,
        "producer_id": found.producer_id,
        "producer_epoch": found.producer_epoch,
        "timeout_ms": found.timeout_ms,
        "start_time_ms": found.start_time_ms,
        "change_time_ms": found.change_time_ms,
        "age_ms": age_ms(found, now_ms),
        "coordinator": found.coordinator,
        "partitions": [
            {"topic": each.topic, "partition": each.partition} for each in found.partitions
        ],
    }


def holding_back(found: TransactionInfo, now_ms: int) -> str:
    """Which transaction readers wait for, where, and what ends it."""
    name, minutes = found.transactional_id, (age_ms(found, now_ms) or 0) // 60_000
    where = ", ".join(map(partition_name, found.partitions[:_PARTITIONS_NAMED_MAX]))
    if (more := len(found.partitions) - _PARTITIONS_NAMED_MAX) > 0:
        where += f" and {more} more"
    remedy = "it is decided, and waits for a partition (see `logd cluster partitions`)"
    if found.state == "Ongoing":
        remedy = f"to end it before its timeout of {found.timeout_ms / 1000:g} s: {_abort(name)}"
    return (
        f"the transaction of {name!r} has held readers back for {minutes} min"
        f"{where and ' in '}{where}; {remedy}"
    )


def _abort(name: str) -> str:
    """A command that can be pasted. Messages have escapes and single spaces, which change an id."""
    if not name.isprintable() or re.search("  |`", name):
        return "`logd transaction abort ID`"
    return f"`logd transaction abort {'-- ' * name.startswith('-')}{shlex.quote(name)}`"
