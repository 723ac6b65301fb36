"""How `logd group …` prints what it found."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from logd_wire.words import counted

from logd.cli.options import Invocation
from logd.cli.terminal.output import TitledTable, emit
from logd.reports.groups import (
    database_note,
    group_document,
    lag_document,
    lag_problem,
    partition_name,
    partition_names,
    seek_document,
    summary_document,
)

if TYPE_CHECKING:
    from logd_client import (
        Admin,
        GroupDescription,
        GroupInfo,
        GroupLag,
        GroupMemberInfo,
        OffsetChange,
    )


def emit_list(invocation: Invocation, groups: Sequence[GroupInfo]) -> None:
    """`logd group list`. The table has a column for the type only if it lists a share group."""
    header = ["GROUP", "STATE", "MEMBERS", "EPOCH"]
    if any(each.type == "share" for each in groups):
        header.append("TYPE")
    rows = [[it.group_id, it.state, it.members, it.group_epoch, it.type] for it in groups]
    emit(
        invocation,
        document=[summary_document(each) for each in groups],
        tables=[("groups", header, [row[: len(header)] for row in rows])],
        names=[each.group_id for each in groups],
    )


def queue_names(admin: Admin, lags: Iterable[GroupLag]) -> dict[str, str]:
    """For tables: the declared names of the queues that are stored under other ones."""
    from logd.model.vhosts import STORED_PREFIX, STORED_VHOST_PREFIX

    if any(each.partition.topic.startswith((STORED_PREFIX, STORED_VHOST_PREFIX)) for each in lags):
        return {topic.name: topic.shown_name for topic in admin.list_topics()}
    return {}


def emit_description(
    invocation: Invocation,
    group: GroupDescription,
    lags: Sequence[GroupLag],
    parts: Sequence[str],
    queues: Mapping[str, str],
) -> None:
    """`logd group describe`; `parts` of summary, members, commits and topics."""
    document = group_document(group, lags)
    tables: dict[str, TitledTable] = {
        "summary": ("summary", ["FIELD", "VALUE"], _summary(group, document)),
        "members": ("members", _MEMBER_HEADER, [_member_row(each) for each in group.members]),
        "commits": ("commits", _LAG_HEADER, [_lag_row(each, queues) for each in lags]),
        "topics": (
            "topics",
            ["TOPIC", "PARTITIONS", "LAG", "LAG_SECONDS"],
            [
                [
                    queues.get(each["topic"], each["topic"]),
                    each["partitions"],
                    each["lag"],
                    _seconds(each["lag_ms"]),
                ]
                for each in document["topics"]
            ],
        ),
    }
    emit(
        invocation,
        document=document,
        tables=[tables[part] for part in parts],
        names=[each.member_id for each in group.members],
    )


def emit_lags(
    invocation: Invocation, lags: Sequence[tuple[str, GroupLag]], queues: Mapping[str, str]
) -> None:
    """`logd group lag`."""
    emit(
        invocation,
        document=[lag_document(group_id, each) for group_id, each in lags],
        tables=[
            (
                "lag",
                ["GROUP", *_LAG_HEADER],
                [[group_id, *_lag_row(each, queues)] for group_id, each in lags],
            )
        ],
        names=[f"{group_id}:{partition_name(each.partition)}" for group_id, each in lags],
    )


def emit_changes(invocation: Invocation, changes: Sequence[OffsetChange], *, dry_run: bool) -> None:
    """`logd group seek`."""
    rows = [
        [each.partition.topic, each.partition.partition, each.before, each.after]
        for each in changes
    ]
    emit(
        invocation,
        document=[seek_document(each, dry_run=dry_run) for each in changes],
        tables=[("offsets", ["TOPIC", "PARTITION", "BEFORE", "AFTER"], rows)],
        names=[partition_name(each.partition) for each in changes],
    )


def seek_summary(
    group_id: str, changes: Sequence[OffsetChange], members: int | None, *, dry_run: bool
) -> str:
    """What a seek has done. `members` is None for a new group, whose name may be mistyped."""
    stop = f"stop the group's {counted(members, 'member')}, and " if members else ""
    preview = f"nothing was changed: {stop}run it again with -y to"
    if members is not None:
        done = f"{preview} move the group" if dry_run else f"moved group {group_id!r}"
        note = database_note(group_id, changes)
        return f"{done} in the cluster only\n{note}" if note else done
    new = f"group {group_id!r} is new (`logd group list` shows the existing groups)"
    return f"{new}\n{preview} create it" if dry_run else f"{new}\ncreated it at these offsets"


_MEMBER_HEADER = [
    "MEMBER",
    "INSTANCE",
    "CLIENT",
    "HOST",
    "EPOCH",
    "STATE",
    "SILENT_MS",
    "ASSIGNED",
    "REVOKING",
    "PROTOCOL",
]
_LAG_HEADER = [
    "TOPIC",
    "PARTITION",
    "COMMITTED",
    "START",
    "END",
    "LAG",
    "LAG_SECONDS",
    "MEMBER",
    "PROBLEM",
]


def _summary(group: GroupDescription, document: dict[str, Any]) -> list[list[Any]]:
    waiting = group.dead_letters_waiting
    return [
        ["group", group.group_id],
        *([["type", group.type]] if group.type == "share" else []),
        ["state", group.state],
        ["members", len(group.members)],
        ["epoch", group.group_epoch],
        ["assignment epoch", group.assignment_epoch],
        ["assignor", group.assignor],
        ["coordinator", group.coordinator],
        ["lag", document["lag"]],
        ["lag seconds", _seconds(document["lag_ms"])],
        *([["lost records", document["lost"]]] if document["lost"] else []),
        *([["dead letters waiting", waiting]] if waiting else []),
    ]


def _member_row(each: GroupMemberInfo) -> list[Any]:
    return [
        each.member_id,
        each.instance_id,
        each.client_id or None,
        each.client_host,
        each.epoch,
        each.state,
        each.silent_ms,
        partition_names(each.assigned),
        partition_names(each.revoking),
        each.protocol,
    ]


def _lag_row(each: GroupLag, queues: Mapping[str, str]) -> list[Any]:
    return [
        queues.get(each.partition.topic, each.partition.topic) or None,
        each.partition.partition,
        each.committed,
        each.start_offset,
        each.end_offset,
        each.records,
        _seconds(each.lag_ms),
        each.member_id or None,
        lag_problem(each),
    ]


def _seconds(milliseconds: int | None) -> str | None:
    return None if milliseconds is None else f"{milliseconds / 1000:.1f}"
