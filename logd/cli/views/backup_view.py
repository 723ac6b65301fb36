"""What `logd backup` prints."""

from __future__ import annotations

import shlex
from collections import defaultdict
from typing import TYPE_CHECKING, Any

from logd.backups.folder import Backup, log_name
from logd.backups.omissions import omissions_of, warnings_of
from logd.cli.exits import complain
from logd.cli.options import Invocation
from logd.cli.terminal.output import emit
from logd.model.queue_config import is_queue
from logd.model.topology import BUILT_IN
from logd.reports.times import format_bytes, format_time

if TYPE_CHECKING:
    from logd.backups.losses import Loss
    from logd.backups.topic_restoring import RestoredTopic

_COUNTS = ("topics", "queues", "exchanges", "users", "rules")


def summary_of(backup: Backup) -> dict[str, Any]:
    image = backup.image
    are_queues = [is_queue(topic.config) for topic in image.topics.values() if not topic.internal]
    return {
        "number": backup.number,
        "backup_id": backup.backup_id.hex(),
        "cluster_id": (image.cluster_id or b"").hex(),
        "began_ms": backup.began_ms,
        "size_bytes": backup.size,
        "topics": are_queues.count(False),
        "queues": are_queues.count(True),
        "exchanges": len(image.topology.exchanges.keys() - BUILT_IN.keys()),
        "users": len(image.access.users),
        "rules": len(image.access.rules),
        "complete": not backup.lacking,
        "lacks": [each._asdict() for each in omissions_of(backup)],
    }


def show_backup(invocation: Invocation, backup: Backup, **more: int) -> None:
    _warn(backup)
    summary = summary_of(backup) | more
    _emit(invocation, summary, [summary])


def show_summaries(
    invocation: Invocation, summaries: list[dict[str, Any]], losses: list[Loss]
) -> None:
    for each in summaries:
        if topics := dict.fromkeys(omission["topic"] for omission in each["lacks"]):
            incomplete = "" if each["complete"] else "is incomplete, and "
            complain(f"backup {each['number']} {incomplete}lacks records of {', '.join(topics)}")
    fields, texts = defaultdict(list), defaultdict(list)
    for loss in losses:
        fields[loss.number].append(
            {"kind": loss.kind.value, "topics": list(loss.topics), "noticed_ms": loss.noticed_ms}
        )
        texts[loss.number].append(f"{loss.kind}: {loss.names}")
    document = [each | {"last_before": fields[each["number"]]} for each in summaries]
    _emit(invocation, document, summaries, texts)


def show_partitions(invocation: Invocation, backup: Backup) -> None:
    _warn(backup)
    queues = backup.image.topology.queues_by_id
    rows = []
    for topic in backup.image.topics_by_name():
        name = queues[topic.topic_id].name if topic.topic_id in queues else topic.name
        for state in () if topic.internal else topic.partitions:
            log = backup.logs[log_name(topic.topic_id, state.partition)]
            rows.append((name, state.partition, log.start_offset, log.end_offset, log.size))
    keys = ("topic", "partition", "start_offset", "end_offset", "size_bytes")
    header = ("TOPIC", "PARTITION", "START", "END", "SIZE")
    emit(
        invocation,
        document=summary_of(backup)
        | {"partitions": [dict(zip(keys, x, strict=True)) for x in rows]},
        tables=[("", header, [(*row[:-1], format_bytes(row[-1])) for row in rows])],
        names=list(dict.fromkeys(row[0] for row in rows)),
    )


def show_restored_topic(invocation: Invocation, done: RestoredTopic, **more: int) -> None:
    _warn(done.backup)
    paused = f" and paused: `logd queue resume {shlex.quote(done.name)}` starts it"
    invocation.say(f"{done.name} is restored" + paused * done.paused)
    header = ("TOPIC", "BACKUP", "PARTITIONS", "SIZE", "GROUPS")
    size = format_bytes(done.size_bytes)
    row = (done.name, done.backup.number, done.partitions, size, len(done.groups))
    document = done._asdict() | {"backup": summary_of(done.backup)} | more
    del document["ids"]
    emit(invocation, document=document, tables=[("", header, [row])], names=[done.name])


def _warn(backup: Backup) -> None:
    for line in warnings_of(backup):
        complain(line)


def _emit(
    invocation: Invocation,
    document: object,
    summaries: list[dict[str, Any]],
    losses: dict[int, list[str]] | None = None,
) -> None:
    rows = [
        (
            each["number"],
            format_time(each["began_ms"]),
            format_bytes(each["size_bytes"]),
            *(each[key] for key in _COUNTS),
            each["backup_id"],
            *(["; ".join(losses.get(each["number"], ()))] if losses else []),
        )
        for each in summaries
    ]
    last = ["LAST BEFORE"] if losses else []
    header = ("NUMBER", "BEGAN", "SIZE", *map(str.upper, _COUNTS), "ID", *last)
    names = [str(each["number"]) for each in summaries]
    emit(invocation, document=document, tables=[("", header, rows)], names=names)
