"""How `logd queue …` prints queues and jobs."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Any, Final

from logd_wire.words import printable

from logd.cli.options import Format, Invocation
from logd.cli.terminal.output import TitledTable, emit
from logd.model.queue_config import AMQP_SETTINGS
from logd.model.units import format_duration
from logd.reports.messages import as_bytes, headers_of_job, message_of, priority_of, task_of
from logd.reports.queues import (
    COUNTED,
    COUNTED_LAST,
    PARTITION_KEYS,
    failures_document,
    job_document,
    job_document_with_history,
    queue_document,
    schedule_document,
    stats_document,
    summary_document,
)
from logd.reports.times import format_time

if TYPE_CHECKING:
    from logd_client import (
        Child,
        Failures,
        JobInfo,
        KeyCount,
        MemoryQueueInfo,
        QueueCounts,
        Schedule,
        TopicInfo,
    )


_RATES: Final = {"added": "ADDED/S", "settled": "DONE/S", "failed": "FAILED/S"}
#: Characters of a cell in a list on a terminal.
_CELL_MAX: Final = 60
#: What a list shows after id and name, by state, and what `-F wide` adds.
_COLUMNS: Final = {
    "waiting": ("priority", "failures", "added", "data"),
    "leased": ("failures", "added", "progress"),
    "delayed": ("failures", "due", "data"),
    "held": ("priority", "added", "data"),
    "failed": ("failures", "since", "reason", "error"),
    "done": ("failures", "since", "result"),
}
_WIDE: Final = ("key", "first failure", "losses", "queue", "partition", "offset")
_SCHEDULE: Final = ("queue", "name", "task", "cron", "tz", "every", "missed", "ticks", "next")
_SCHEDULE_WIDE: Final = (
    "start",
    "end",
    "limit",
    "partition",
    "data",
    "phase",
    "overlap",
    "app",
    "module",
)
_CHILD: Final = ("id", "queue", "name", "state", "reason", "error", "result")


def emit_list(
    invocation: Invocation, queues: Mapping[str, QueueCounts | None], topics: Mapping[str, str]
) -> None:
    """One line a queue; None: its leader did not answer. `topics`: where each is stored."""
    documents = [summary_document(name, counts, topics[name]) for name, counts in queues.items()]
    has_topics = invocation.format is Format.WIDE and any("topic" in each for each in documents)
    table = _table("queues", ("name", *COUNTED, *["topic"] * has_topics, *COUNTED_LAST), documents)
    emit(invocation, document=documents, tables=[table], names=list(queues))


def emit_memory_queues(invocation: Invocation, queues: Sequence[MemoryQueueInfo]) -> None:
    """One line a queue in memory."""
    documents = [asdict(each) for each in queues]
    columns = ("name", "waiting", "consumers", "node_id", "exclusive", "auto_delete")
    names = [printable(each.name) for each in queues]
    emit(invocation, document=documents, tables=[_table("queues", columns, documents)], names=names)


def emit_description(
    invocation: Invocation, info: TopicInfo, counts: QueueCounts, skipped: dict[str, int]
) -> None:
    """Counts, totals, leaders, the settings that concern a queue, and skipped ticks by schedule."""
    document = queue_document(info, counts)
    settings = [(*each, document["sources"].get(each[0])) for each in document["config"].items()]
    uses_amqp = any(name in AMQP_SETTINGS and source != "default" for name, _, source in settings)
    if not uses_amqp and invocation.format in (None, Format.TABLE):
        settings = [each for each in settings if each[0] not in AMQP_SETTINGS]
    tables = [
        _table("jobs", ("name", *COUNTED, *COUNTED_LAST), [document]),
        _table("since its creation", list(document["totals"]), [document["totals"]]),
        _table("partitions", PARTITION_KEYS, document["partitions"]),
        ("settings (-1: no limit)", ["SETTING", "VALUE", "SOURCE"], settings),
    ]
    if skipped:
        document["skipped_ticks"] = skipped
        rows = [{"schedule": name, "skipped": count} for name, count in skipped.items()]
        tables.append(_table("ticks that would have overlapped", ("schedule", "skipped"), rows))
    emit(invocation, document=document, tables=tables, names=[info.name])


def emit_stats(
    invocation: Invocation, name: str, before: QueueCounts, counts: QueueCounts, seconds: float
) -> None:
    """The counts, and the rates over the `seconds` since `before`."""
    document = stats_document(name, before, counts, seconds)
    rates = document["per_second"]
    header = [*map(str.upper, COUNTED), *_RATES.values(), "OLDEST", "HELD"]
    oldest = f"{counts.oldest_waiting_ms / 1000:.1f}s" if counts.waiting else None
    row = [*(getattr(counts, key) for key in COUNTED), *map(rates.get, _RATES), oldest, counts.held]
    emit(invocation, document=document, tables=[(name, header, [row])], names=[name])


def emit_result(invocation: Invocation, names: Sequence[str] = (), **document: object) -> None:
    """What a change did, if a format is asked for."""
    if invocation.format is not None:
        table = _table("result", list(document), [document])
        emit(invocation, document=document, tables=[table], names=list(map(printable, names)))


def emit_jobs(invocation: Invocation, state: str, jobs: Sequence[JobInfo]) -> None:
    """One line a job."""
    wide = invocation.format is Format.WIDE
    rows = [_fields(job) for job in jobs]
    has_keys = any(row["key"] for row in rows)
    columns = ("id", "name", *_COLUMNS[state], *(_WIDE if wide else ["key"] * has_keys))
    if sys.stdout.isatty() and not wide:
        rows = [row | {key: _cut(row[key]) for key in columns[1:]} for row in rows]
    emit(
        invocation,
        document=[job_document(job) for job in jobs],
        tables=[_table(state, columns, rows)],
        names=[row["id"] for row in rows],
    )


def emit_keys(invocation: Invocation, keys: Sequence[KeyCount]) -> None:
    """One line a key."""
    documents = [{"key": each.key, "waiting": each.waiting} for each in keys]
    table = _table("keys", ("waiting", "key"), documents)
    emit(invocation, document=documents, tables=[table], names=[printable(it.key) for it in keys])


def emit_job(invocation: Invocation, job: JobInfo) -> None:
    """Everything about one job."""
    fields = _fields(job)
    known = [{"field": key, "value": value} for key, value in fields.items() if value is not None]
    headers = headers_of_job(job)
    properties: list[tuple[str, bytes | None]] = []
    if message := message_of(headers):
        given = {"exchange": message.exchange or "amq.default", **message.properties}
        properties = [(name, as_bytes(value)) for name, value in given.items()]
        unfolded = [(name, as_bytes(value)) for name, value in message.headers.items()]
        headers = (*unfolded, *message.others)
    events = [{"time": format_time(event.at_ms), **asdict(event)} for event in job.history]
    tables = [
        _table("job", ("field", "value"), known),
        _pairs("properties", properties),
        _pairs("headers", headers),
        _table("children", _CHILD, map(_child_fields, job.children)),
        _table("history", ("time", "kind", "detail"), events),
        _table("cause", ("traceback",), [{"traceback": x} for x in job.traceback.splitlines()]),
    ]
    emit(
        invocation,
        document=job_document_with_history(job),
        tables=[table for table in tables if table[2]],
        names=[fields["id"]],
    )


def emit_failures(invocation: Invocation, failures: Failures) -> None:
    """One line a group."""
    cuts = sys.stdout.isatty() and invocation.format is not Format.WIDE
    rows: list[dict[str, Any]] = [
        {
            "jobs": group.count,
            "error": _cut(group.text) if cuts else group.text,
            "tasks": ",".join(group.tasks) or None,
            "latest": _time(group.newest_ms),
            "where": " ".join(f"--where {shlex.quote(each)}" for each in group.where),
        }
        for group in failures.groups
    ]
    table = _table("failures", ("jobs", "error", "tasks", "latest", "where"), rows)
    names = [printable(group.text) for group in failures.groups]
    emit(invocation, document=failures_document(failures), tables=[table], names=names)


def emit_schedules(invocation: Invocation, schedules: Sequence[Schedule]) -> None:
    """One line a schedule."""
    documents = [schedule_document(each) for each in schedules]
    rows = [
        document
        | {key: _time(document[f"{key}_ms"]) for key in ("next", "start", "end")}
        | {"every": each.every and format_duration(document["every_ms"])}
        | {"phase": each.phase and format_duration(document["phase_ms"])}
        | {"data": _text(each.raw_data)}
        for each, document in zip(schedules, documents, strict=True)
    ]
    columns = (*_SCHEDULE, *(_SCHEDULE_WIDE if invocation.format is Format.WIDE else ()))
    if any(each.skipped for each in schedules):
        columns += ("skipped",)
    emit(
        invocation,
        document=documents,
        tables=[_table("schedules", columns, rows)],
        names=[printable(each.name) for each in schedules],
    )


def _pairs(title: str, pairs: Iterable[tuple[str, bytes | None]]) -> TitledTable:
    return _table(title, ("name", "value"), [{"name": k, "value": _text(v)} for k, v in pairs])


def _child_fields(child: Child) -> dict[str, Any]:
    fields = {key: getattr(child, key) or None for key in _CHILD[:-1]}
    return fields | {"result": _cut(_text(child.raw_result))}


def _table(title: str, columns: Sequence[str], rows: Iterable[Mapping[str, Any]]) -> TitledTable:
    """Producers and handlers choose the texts, so control characters are escaped."""
    cells = [
        [printable(cell) if isinstance(cell, str) else cell for cell in map(row.get, columns)]
        for row in rows
    ]
    return title, [column.upper().replace(" ", "-") for column in columns], cells


def _fields(job: JobInfo) -> dict[str, Any]:
    record = job.record
    return {
        # An id with escapes in it would not find the job again.
        "id": job.id if job.id.isprintable() else job.position,
        "name": task_of(job) or None,
        "state": job.state,
        "cancelled": job.cancelled or None,
        "queue": job.queue,
        "partition": job.partition,
        "offset": job.offset,
        "key": _text(record.key if record else None),
        "priority": priority_of(job),
        "added": _time(record.timestamp_ms if record else None),
        "due": _time(job.due_ms),
        "first failure": _time(job.first_failure_ms),
        "since": _time(job.ended_ms),
        "failures": job.failures,
        "losses": job.losses,
        "reason": job.reason or None,
        "error": job.error or None,
        "data": _text(record.value if record else None),
        "progress": _text(job.raw_progress),
        "result": _text(job.raw_result),
    }


def _text(raw: bytes | None) -> str | None:
    return raw.decode(errors="backslashreplace") if raw else None


def _time(timestamp_ms: int | None) -> str | None:
    return None if timestamp_ms is None else format_time(timestamp_ms)


def _cut(cell: object) -> object:
    return f"{cell[: _CELL_MAX - 1]}…" if isinstance(cell, str) and len(cell) > _CELL_MAX else cell
