"""Repairs a topic's partitions, and gives up the ranges that no replica has."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from logd_wire.errors import DataLossError, LogdError
from logd_wire.words import counted

from logd.cli.actions.topic_trim import check_same_topic
from logd.cli.connection.connect import open_admin, suggest_topic
from logd.cli.options import Invocation, confirm
from logd.cli.terminal.output import emit
from logd.reports.trim import chosen_partitions

if TYPE_CHECKING:
    from logd_client import RepairedPartition


def repair_topic(
    invocation: Invocation, name: str, numbers: list[int] | None, *, accept_data_loss: bool
) -> None:
    """Repair the chosen partitions. Only the ranges that the question names are given up."""
    with open_admin(invocation) as admin:
        try:
            info = admin.describe_topic(name)
        except LogdError as error:
            raise suggest_topic(error, name, invocation) from None
        chosen = chosen_partitions(info, numbers)
        found = {one.partition: admin.repair_partition(name, one.partition) for one in chosen}
        lost = {number: one.lost for number, one in found.items() if one.lost}
        if accept_data_loss and lost:
            what = "; ".join(f"{_in_words(spans)} of {name}-{n}" for n, spans in lost.items())
            confirm(invocation, f"Give up offsets {what} permanently?")
            check_same_topic(admin, info)
            for number, spans in lost.items():
                found[number] = admin.repair_partition(name, number, give_up=spans)
    parts = list(found.values())
    _emit(invocation, name, parts)
    if held := next((one for one in parts if one.obstacle), None):
        raise LogdError(
            f"{name}-{held.partition} is not repaired: {held.obstacle}",
            hint="start that node or make room; `logd node replace` gives up a lost node",
        )
    if count := sum(len(span) for one in parts for span in one.lost):
        raise DataLossError(
            f"no replica has {counted(count, 'offset')} of {name}",
            hint="add --accept-data-loss to give them up; a backup may still have the records",
        )


def _emit(invocation: Invocation, name: str, parts: Sequence[RepairedPartition]) -> None:
    document = [
        {
            "partition": one.partition,
            "lost": _documents(one.lost),
            "given_up": _documents(one.given_up),
            "obstacle": one.obstacle or None,
        }
        for one in parts
    ]
    rows = [
        [
            one.partition,
            "damaged" if one.lost or one.obstacle else "no known damage",
            _in_words(one.lost) or None,
            _in_words(one.given_up) or None,
        ]
        for one in parts
    ]
    emit(
        invocation,
        document=document,
        tables=[("repaired", ["PARTITION", "STATE", "LOST", "GIVEN_UP"], rows)],
        names=[f"{name}:{one.partition}" for one in parts],
    )


def _documents(spans: Sequence[range]) -> list[dict[str, int]]:
    return [{"start_offset": span.start, "end_offset": span.stop} for span in spans]


def _in_words(spans: Sequence[range]) -> str:
    return ", ".join(f"{span.start} to {span.stop - 1}" for span in spans)
