"""How client connections are printed."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Final

from logd_wire.words import counted, printable

from logd.cli.options import Invocation
from logd.cli.terminal.output import emit
from logd.reports.clients import clients_document, connection_count, is_saturated
from logd.reports.times import format_bytes, format_duration

if TYPE_CHECKING:
    from logd_client import ClientListing, ConnectionInfo

#: The client id comes last, so that a long one moves no other column.
_HEADER: Final = (
    *("NODE", "PORT", "ADDRESS", "USER", "LOOP%", "SLOWED"),
    *("REQ/S", "IN/S", "OUT/S", "AGE", "CLIENT"),
)


def emit_clients(invocation: Invocation, found: ClientListing) -> None:
    """`logd cluster clients`. What concerns whole nodes goes to stderr."""
    is_terminal = sys.stdout.isatty()
    emit(
        invocation,
        document=clients_document(found),
        tables=[("clients", _HEADER, [_row(each, is_terminal) for each in found.connections])],
        names=[each.address for each in found.connections],
    )
    for node in found.nodes:
        if node.connections is None:
            invocation.say(printable(node.problem))
        else:
            invocation.say(
                f"node {node.node_id}: {counted(node.connections, 'connection')}, "
                f"loop {node.busy_share:.0%} busy{', saturated' * is_saturated(node.busy_share)}"
            )
    if hidden := connection_count(found) - len(found.connections):
        invocation.say(f"{counted(hidden, 'quieter connection')} not shown; --limit 0 lists all")


def emit_totals(invocation: Invocation, found: ClientListing) -> None:
    """`logd cluster clients --totals`."""
    size = format_bytes if sys.stdout.isatty() else int
    rows = [
        [it.node_id, it.user or None, size(it.bytes_in), size(it.bytes_out), it.client_id or None]
        for it in found.totals
    ]
    emit(
        invocation,
        document=clients_document(found),
        tables=[("totals", ("NODE", "USER", "IN", "OUT", "CLIENT"), rows)],
        names=[each.client_id for each in found.totals],
    )
    for node in found.nodes:
        if node.connections is None:
            invocation.say(printable(node.problem))


def _row(each: ConnectionInfo, is_terminal: bool) -> list[object]:
    rates = round(each.bytes_in_per_second), round(each.bytes_out_per_second)
    return [
        each.node_id,
        each.port,
        each.address,
        each.user or None,
        f"{100 * each.loop_share:.1f}",
        each.slowed,
        f"{each.requests_per_second:.1f}",
        *(map(format_bytes, rates) if is_terminal else rates),
        format_duration(each.age_ms, 1) if is_terminal else each.age_ms,
        each.client_id or None,
    ]
