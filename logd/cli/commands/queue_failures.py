"""`logd queue failures`."""

from __future__ import annotations

import contextlib
from enum import StrEnum
from typing import Annotated

import typer

from logd.cli.commands.queue_jobs import Name, Where, admin_for
from logd.cli.options import Command, invocation_of
from logd.cli.terminal.status_line import StatusLine

app = typer.Typer()


class By(StrEnum):
    ERROR = "error"
    PATTERN = "pattern"
    TYPE = "type"


FAILURES_HELP = """Count the failed jobs by their error, the most frequent first.

The column WHERE selects exactly that group for `jobs`, `retry` and `discard`.

\b
Examples:
  logd queue failures emails
  logd queue failures emails --by pattern    ignore numbers and ids in the errors
  logd queue failures emails --by type       by the class of the exception
  logd queue failures emails --limit 1000    only the newest failures
"""


@app.command("failures", cls=Command, help=FAILURES_HELP)
def failures(
    ctx: typer.Context,
    name: Name,
    by: Annotated[By, typer.Option("--by", help="How to group the failures.")] = By.ERROR,
    where: Where = None,
    limit: Annotated[
        int | None, typer.Option("--limit", "-n", min=1, metavar="N", help="Only the newest N.")
    ] = None,
) -> None:
    from logd.cli.terminal.output import hand_over
    from logd.cli.views import queue_view
    from logd.reports.job_search import job_conditions
    from logd.reports.messages import task_of

    invocation = invocation_of(ctx)
    line = StatusLine(invocation)
    with admin_for(invocation, name) as admin, contextlib.ExitStack() as stack:
        stack.callback(line.clear)
        found = admin.queue(name).failures(
            by=by.value,
            where=job_conditions(where),
            task_of=task_of,
            limit=limit,
            on_progress=lambda count: line.write(f"{count:,} jobs read"),
        )
    queue_view.emit_failures(invocation, found)
    hand_over()
    if found.others:
        invocation.say(f"{found.others:,} more jobs have other errors; try --by type")
    if not found.complete:
        invocation.say(f"these are the newest {found.counted:,}; without --limit it counts all")
