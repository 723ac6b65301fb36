"""What `logd mirror` prints."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from logd.cli.options import Format, Invocation
from logd.cli.terminal.output import TitledTable, emit
from logd.mirror.finishing import Finished
from logd.mirror.inspecting import DryRun, Status


def show_dry_run(invocation: Invocation, found: DryRun) -> None:
    topics = [
        {
            "topic": plan.name,
            "action": plan.action.value,
            "partitions": plan.partitions or None,
            "records": found.records.get(plan.name),
            "reason": str(plan.reason) if plan.reason else None,
            "config": dict(plan.config),
            "notes": list(plan.notes),
        }
        for plan in found.plans
    ]
    tables = [_table("topics", topics, "topic action partitions records reason")]
    if notes := [(plan.name, note) for plan in found.plans for note in plan.notes]:
        tables.append(("settings", ["TOPIC", "NOTE"], notes))
    tables.append(("groups", ["GROUP"], [[group] for group in found.groups]))
    if not topics:
        invocation.say("no topic that this user may see matches --topic")
    document = {"topics": topics, "groups": found.groups}
    emit(invocation, document=document, tables=tables, names=list(found.records), wrap=True)


def show_status(invocation: Invocation, found: Status, patterns: list[str]) -> None:
    topics = [
        {
            "topic": each.name,
            "state": each.state.state,
            "lag": each.state.lag,
            "problem": each.state.problem or None,
            "has_copy": each.has_copy,
            "mirror": each.holder or None,
            "partitions": [partition._asdict() for partition in each.partitions],
        }
        for each in found.topics
    ]
    groups = [each._asdict() | {"moved": each.moved} for each in found.groups]
    tables = [_table("topics", topics, "topic state lag problem")]
    if invocation.format is Format.WIDE:
        rows = [(topic.name, *each) for topic in found.topics for each in topic.partitions]
        tables.append(("partitions", ["TOPIC", "PARTITION", "END", "SOURCE END", "LAG"], rows))
    skipped = [{"topic": plan.name, "reason": str(plan.reason)} for plan in found.skipped]
    # Not a table, because scripts take each row of stdout for a copy or a group.
    for plan in found.skipped:
        invocation.say(f"{plan.name} is skipped: {plan.reason}")
    if groups:
        tables.append(_table("groups", groups, "group topic state problem"))
    if not topics:
        asked = ", ".join(patterns)
        invocation.say(f"no mirrored topic matches {asked}" if asked else "no topic is mirrored")
    document = {"topics": topics, "groups": groups, "skipped": skipped}
    names = [each.name for each in found.topics if each.has_copy]
    emit(invocation, document=document, tables=tables, names=names, wrap=True)


def show_finished(invocation: Invocation, finished: list[Finished]) -> None:
    topics = [
        {
            "topic": each.name,
            "finished": True,
            "was_mirrored": each.was_mirrored,
            "ends": each.ends,
            "warnings": each.warnings,
        }
        for each in finished
    ]
    rows = [(it.name, "finished" if it.was_mirrored else "writable already") for it in finished]
    tables, names = [("topics", ["TOPIC", "RESULT"], rows)], [each.name for each in finished]
    emit(invocation, document={"topics": topics}, tables=tables, names=names)


def _table(title: str, items: Iterable[Mapping[str, Any]], keys: str) -> TitledTable:
    return title, keys.upper().split(), [[item[key] for key in keys.split()] for item in items]
