"""`logd backup …`: backups of a running cluster, and their restore into a new one."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, TypeVar

import typer
from logd_wire.errors import DataLossError
from logd_wire.platform.clock import wall_ms

from logd.cli.commands.outbox import Schema
from logd.cli.exits import NotFound, UsageProblem
from logd.cli.options import Command, Invocation, group, invocation_of

if TYPE_CHECKING:
    from logd_client import Admin
    from logd_client.sql import Database

    from logd.backups.calls import Calls, Progress
    from logd.backups.choosing import Choice
    from logd.backups.folder import Backup, Folder
    from logd.backups.topic_restoring import TopicRequest

T = TypeVar("T")

app = group("Back up a running cluster, and restore it into a new one.", name="backup")

Target = Annotated[
    str, typer.Argument(metavar="TARGET", help="A directory, or s3://BUCKET/PREFIX.")
]
MachineRole = Annotated[
    bool,
    typer.Option("--machine-role", help="Reach the bucket with the role of this machine or pod."),
]
Number = Annotated[
    int | None,
    typer.Option("--number", min=1, metavar="N", help="Which backup; default: the newest."),
]
At = Annotated[
    str | None,
    typer.Option(
        "--at", metavar="TIME", help="The last backup that began by then: 2026-11-01T10:00, -1h."
    ),
]
_Topic = Annotated[
    str | None,
    typer.Option("--topic", metavar="NAME", help="Restore only this topic or queue."),
]
_As = Annotated[
    str | None, typer.Option("--as", metavar="NAME", help="With --topic: its name in the cluster.")
]
_Config = Annotated[
    list[str] | None,
    typer.Option("--config", "-c", metavar="K=V", help="With --topic: replace a saved setting."),
]
_COUNTS = ("topics", "queues", "exchanges", "users", "rules")

CREATE_HELP = """Add a backup of the cluster to TARGET. It needs a super user.

The backup has everything that was acknowledged before the command began: topics, group offsets,
jobs with their states, exchanges, users and rules. Only what TARGET lacks is copied, so the same
command also continues after an interruption.

With --every it runs until Ctrl-C or SIGTERM, and waits for a cluster or a bucket that is down. It
exits on an error that a retry cannot fix, such as a wrong access key.

Without --keep or --keep-days, a single run keeps all backups, and --every implies --keep-days 14:
it keeps the newest 60 backups, plus one per minute for 60 minutes, one per hour for 24 hours and
one per day for 14 days.

\b
Examples:
  logd backup create s3://backups/logd --every 60s --admin 127.0.0.1:7180
  logd backup create /backups/logd
  logd backup create /backups/logd --keep 7    and delete all but the newest seven
"""


@app.command("create", cls=Command, help=CREATE_HELP)
def create(
    ctx: typer.Context,
    target: Target,
    keep: Annotated[
        int | None,
        typer.Option("--keep", min=1, metavar="N", help="Keep the newest N backups."),
    ] = None,
    keep_days: Annotated[
        int | None,
        typer.Option(
            "--keep-days", min=1, metavar="N", help="Keep backups for N days, fewer as they age."
        ),
    ] = None,
    verify: Annotated[
        bool, typer.Option("--verify", help="First check earlier backup data, and repair it.")
    ] = False,
    every: Annotated[
        str | None,
        typer.Option("--every", metavar="DURATION", help="Repeat at this interval, such as 60s."),
    ] = None,
    address: Annotated[
        str,
        typer.Option("--admin", metavar="HOST:PORT", help="Serve /healthz, /readyz and /metrics."),
    ] = "",
    machine_role: MachineRole = False,
) -> None:
    from logd.backups import creating, pruning, thinning
    from logd.cli.connection.connect import open_admin
    from logd.reports.times import format_bytes

    invocation, folder = invocation_of(ctx), open_folder(target, machine_role)
    if every is not None and keep is None:
        keep_days = keep_days or thinning.DAYS

    def back_up(admin: Admin, progress: Progress) -> creating.Created:
        nonlocal verify
        backup, copied = _run_with(
            admin, lambda calls: creating.create(calls, folder, progress, verify)
        )
        verify = False
        try:
            pruning.prune(folder, backup, thinning.Keep(keep, keep_days))
        except DataLossError as error:
            progress.say(
                f"no records are deleted, as an earlier manifest is unreadable: {error.message}"
            )
        progress.say(f"backup {backup.number} is complete: {format_bytes(copied)} new")
        return creating.Created(backup, copied)

    if every is not None:
        from logd.cli.actions.backup_service import serve

        serve(invocation, folder, back_up, every, address.strip())
        return
    if address.strip():
        raise UsageProblem("--admin serves a continuous backup: add --every, or leave it out")
    with (
        open_admin(invocation) as admin,
        folder.locked(writes=True),
        _progress(invocation) as progress,
    ):
        created = back_up(admin, progress)
    _show(invocation, created.backup, copied_bytes=created.copied_bytes)


RESTORE_HELP = """Restore a whole cluster, or one topic, from TARGET. It needs a super user.

A new cluster may have other addresses and another size. It must have no topic, queue or exchange,
and serves none until the restore is complete. The same command continues after an interruption.

--topic restores one topic or queue into a running cluster, with its offsets and the positions of
its groups. It never overwrites, and a queue starts paused.

A database that consumers fill with run(database=) may be ahead of the backup. --database moves its
offsets back to where the backup ends, and keeps its other rows. That also works in a later run.

\b
Examples:
  logd backup restore /backups/logd -b new-1:7171
  logd backup restore /backups/logd --number 3    an earlier backup
  logd backup restore /backups/logd --topic orders --at -1h
  logd backup restore /backups/logd --topic orders --as orders-before
  logd backup restore /backups/logd --database postgresql://shop@localhost/shop
"""


@app.command("restore", cls=Command, help=RESTORE_HELP)
def restore(
    ctx: typer.Context,
    target: Target,
    number: Number = None,
    replication_factor: Annotated[
        int | None,
        typer.Option(
            "--replication-factor",
            "-r",
            min=1,
            metavar="N",
            help="Replicas of every topic; default: fitted to the cluster.",
        ),
    ] = None,
    database: Annotated[
        str | None,
        typer.Option("--database", metavar="URL", help="Also rewind this database's offsets."),
    ] = None,
    schema: Schema = None,
    machine_role: MachineRole = False,
    at: At = None,
    topic: _Topic = None,
    new_name: _As = None,
    config: _Config = None,
) -> None:
    from logd.backups.restoring import restore_cluster
    from logd.backups.topic_restoring import TopicRequest
    from logd.cli.input.arguments import parse_topic_settings

    invocation, folder = invocation_of(ctx), open_folder(target, machine_role)
    if schema is not None and database is None:
        invocation.warn_of_unused("--schema", "without --database: no database is rewound")
    choice = _choice(number, at)
    if topic is not None:
        if database is not None:
            raise UsageProblem("--database fits a database to a whole cluster: leave out --topic")
        if "" in (topic, new_name):
            raise UsageProblem("--topic and --as need a name that is not empty")
        settings = parse_topic_settings(invocation.say, config)
        request = TopicRequest(topic, new_name, choice, replication_factor, settings)
        _restore_topic(invocation, folder, request)
        return
    if new_name is not None or config:
        raise UsageProblem("--as and -c apply to one topic: name it with --topic")
    opened = nullcontext() if database is None else _database(database, schema)
    with opened as db, folder.locked(), _progress(invocation) as progress:
        backup, is_new = _run(
            invocation,
            lambda calls: restore_cluster(calls, folder, choice, replication_factor, progress),
        )
        progress.say(f"backup {backup.number} {'is' if is_new else 'has already been'} restored")
        more = {} if db is None else {"rewound": _rewind(invocation, backup, db)}
    _show(invocation, backup, **more)


def _restore_topic(invocation: Invocation, folder: Folder, request: TopicRequest) -> None:
    from logd.backups.topic_restoring import restore_topic
    from logd.cli.terminal.output import emit
    from logd.reports.times import format_bytes

    with folder.locked(), _progress(invocation) as progress:
        done = _run(invocation, lambda calls: restore_topic(calls, folder, request, progress))
    paused = f" and paused: `logd queue resume {shlex.quote(done.name)}` starts it"
    invocation.say(f"{done.name} is restored" + paused * done.paused)
    header = ("TOPIC", "BACKUP", "PARTITIONS", "SIZE", "GROUPS")
    size = format_bytes(done.size_bytes)
    row = (done.name, done.backup.number, done.partitions, size, len(done.groups))
    document = done._asdict() | {"backup": _summary(done.backup)}
    emit(invocation, document=document, tables=[("", header, [row])], names=[done.name])


def _database(url: str, schema: str | None) -> Database:
    from logd_client.sql import Database

    db = Database(url, schema=schema, create_tables=False)
    source = db._pool.source
    if source.path is not None and not Path(source.path).exists():
        raise NotFound(f"database {source.where} does not exist")
    # A wrong URL shows before the restore, and not after it.
    with db.transaction():
        return db


def _rewind(invocation: Invocation, backup: Backup, db: Database) -> int:
    """Returns how many of the database's offsets were beyond the backup."""
    from logd_client._sql.modes import finish
    from logd_client._sql.positions import rewind

    from logd.backups.folder import log_name

    image = _run(invocation, lambda calls: calls.connect())
    ends = {
        topic_id.hex(): [
            backup.logs[log_name(topic_id, each.partition)].end_offset for each in topic.partitions
        ]
        for topic_id, topic in backup.image.topics.items()
        if not topic.internal
    }
    moved = finish(rewind(db._pool, (image.cluster_id or b"").hex(), ends))
    for group_id, topic, partition, before, after in moved:
        invocation.say(f"group {group_id!a}, {topic!a}[{partition}]: from {before} back to {after}")
    invocation.say(f"the offsets in database {db._pool.source.where} fit this cluster")
    return len(moved)


VERIFY_HELP = """Check every file of a backup against its checksum. It needs no cluster.

\b
Examples:
  logd backup verify /backups/logd
  logd backup verify /backups/logd --number 3
"""


@app.command("verify", cls=Command, help=VERIFY_HELP)
def verify(
    ctx: typer.Context,
    target: Target,
    number: Number = None,
    machine_role: MachineRole = False,
    at: At = None,
) -> None:
    from logd.backups import restoring

    invocation, folder = invocation_of(ctx), open_folder(target, machine_role)
    with folder.locked(), _progress(invocation) as progress:
        backup = restoring.chosen(folder, _choice(number, at), progress)
        restoring.verify(folder, backup, progress)
        progress.say(f"backup {backup.number} is intact")
    _show(invocation, backup)


LIST_HELP = """List the complete backups in TARGET. It needs no cluster.

\b
Examples:
  logd backup list /backups/logd
  logd backup list /backups/logd -F json
"""


@app.command("ls", cls=Command, help="The same as list.", hidden=True)
@app.command("list", cls=Command, help=LIST_HELP)
def list_backups(ctx: typer.Context, target: Target, machine_role: MachineRole = False) -> None:
    invocation, folder = invocation_of(ctx), open_folder(target, machine_role)
    folder.cluster_id()
    if folder.is_unfinished:
        invocation.say("a backup is under way or was interrupted, and is not listed")
    summaries, damage = [], None
    for number in folder.numbers():
        try:
            summaries.append(_summary(folder.load(number)))
        except DataLossError as error:
            damage = error
    _emit(invocation, summaries, summaries)
    if damage:
        raise damage


SHOW_HELP = """Show the partitions of a backup with their offsets. It needs no cluster.

\b
Examples:
  logd backup show /backups/logd
  logd backup show /backups/logd --number 3 -F json
"""


@app.command("show", cls=Command, help=SHOW_HELP)
def show(
    ctx: typer.Context,
    target: Target,
    number: Number = None,
    machine_role: MachineRole = False,
    at: At = None,
) -> None:
    from logd.backups.folder import log_name
    from logd.cli.terminal.output import emit
    from logd.reports.times import format_bytes

    folder = open_folder(target, machine_role)
    folder.cluster_id()
    backup = _choice(number, at).load(folder)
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
        invocation_of(ctx),
        document=_summary(backup) | {"partitions": [dict(zip(keys, x, strict=True)) for x in rows]},
        tables=[("", header, [(*row[:-1], format_bytes(row[-1])) for row in rows])],
        names=list(dict.fromkeys(row[0] for row in rows)),
    )


def open_folder(target: str, machine_role: bool) -> Folder:
    from logd.backups.folder import Folder
    from logd.backups.targets import open_store
    from logd.platform.heap import map_large_buffers

    map_large_buffers()
    return Folder(open_store(target, machine_role=machine_role))


def _choice(number: int | None, at: str | None) -> Choice:
    from logd.backups.choosing import Choice
    from logd.reports.times import parse_time_ms

    if at is None:
        return Choice(number)
    if number is not None:
        raise UsageProblem("--number and --at both choose the backup: give one of them")
    try:
        return Choice(at_ms=parse_time_ms(at, wall_ms()))
    except ValueError as error:
        raise UsageProblem(f"--at: {error}") from None


@contextmanager
def _progress(invocation: Invocation) -> Iterator[Progress]:
    from logd.backups.calls import Progress
    from logd.cli.terminal.status_line import StatusLine

    line = StatusLine(invocation, tells=True)

    def say(text: str) -> None:
        line.clear()
        invocation.say(text)

    try:
        yield Progress(line.write, say)
    finally:
        line.clear()


def _run(invocation: Invocation, work: Callable[[Calls], Coroutine[Any, Any, T]]) -> T:
    from logd.cli.connection.connect import open_admin

    with open_admin(invocation) as admin:
        return _run_with(admin, work)


def _run_with(admin: Admin, work: Callable[[Calls], Coroutine[Any, Any, T]]) -> T:
    from logd.backups.calls import Calls

    life = admin._life
    return life.run(work(Calls(life.use())), "backup")


def _summary(backup: Backup) -> dict[str, Any]:
    from logd.model.queue_config import is_queue
    from logd.model.topology import BUILT_IN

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
    }


def _show(invocation: Invocation, backup: Backup, **more: int) -> None:
    summary = _summary(backup) | more
    _emit(invocation, summary, [summary])


def _emit(invocation: Invocation, document: object, summaries: list[dict[str, Any]]) -> None:
    from logd.cli.terminal.output import emit
    from logd.reports.times import format_bytes, format_time

    rows = [
        (
            each["number"],
            format_time(each["began_ms"]),
            format_bytes(each["size_bytes"]),
            *(each[key] for key in _COUNTS),
            each["backup_id"],
        )
        for each in summaries
    ]
    header = ("NUMBER", "BEGAN", "SIZE", *map(str.upper, _COUNTS), "ID")
    names = [str(each["number"]) for each in summaries]
    emit(invocation, document=document, tables=[("", header, rows)], names=names)
