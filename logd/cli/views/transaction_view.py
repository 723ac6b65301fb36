"""How `logd transaction …` prints what it found."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from logd_wire.platform.clock import wall_ms

from logd.cli.options import Invocation
from logd.cli.terminal.output import emit
from logd.reports.times import format_time
from logd.reports.transactions import age_ms, transaction_document

if TYPE_CHECKING:
    from logd_client import TransactionInfo

_HEADER = ("ID", "STATE", "OPEN", "TIMEOUT", "PARTITIONS", "COORDINATOR")


def emit_list(invocation: Invocation, found: Sequence[TransactionInfo]) -> None:
    """`logd transaction list`."""
    now_ms = wall_ms()
    emit(
        invocation,
        document=[transaction_document(each, now_ms) for each in found],
        tables=[("transactions", _HEADER, [_row(each, now_ms) for each in found])],
        names=[each.transactional_id for each in found],
    )


def emit_description(invocation: Invocation, found: TransactionInfo) -> None:
    """`logd transaction describe`."""
    now_ms = wall_ms()
    summary: list[Sequence[Any]] = [
        *zip(map(str.lower, _HEADER), _row(found, now_ms), strict=True),
        ("producer id", found.producer_id),
        ("producer epoch", found.producer_epoch),
        ("started", format_time(found.start_time_ms or -1)),
        ("changed", format_time(found.change_time_ms)),
    ]
    tables: list[tuple[str, Sequence[str], Sequence[Sequence[Any]]]]
    tables = [("summary", ("FIELD", "VALUE"), summary)]
    if found.partitions:
        tables.append(("partitions", ("TOPIC", "PARTITION"), found.partitions))
    emit(
        invocation,
        document=transaction_document(found, now_ms),
        tables=tables,
        names=[found.transactional_id],
    )


def emit_aborted(invocation: Invocation, transactional_id: str, *, aborted: bool) -> None:
    """`logd transaction abort`, for scripts. People are told on stderr."""
    emit(
        invocation,
        document={"transactional_id": transactional_id, "aborted": aborted},
        tables=[],
        names=[transactional_id] * aborted,
    )


def _row(found: TransactionInfo, now_ms: int) -> tuple[Any, ...]:
    age = age_ms(found, now_ms)
    return (
        found.transactional_id,
        found.state,
        None if age is None else f"{age / 1000:.1f}s",
        f"{found.timeout_ms / 1000:g}s",
        len(found.partitions),
        found.coordinator,
    )
