"""`logd queue keys`."""

from __future__ import annotations

from typing import Annotated

import typer
from logd_wire.limits import LISTED_KEYS_MAX

from logd.cli.commands.queue_jobs import Name, admin_for
from logd.cli.options import Command, invocation_of

app = typer.Typer()

KEYS_HELP = """List the keys with the most waiting jobs.

A queue counts its jobs by key if it has queue.fair, queue.per_key or queue.rate_per_key.
`logd queue jobs QUEUE --where key=KEY` lists the jobs of one key.

\b
Examples:
  logd queue keys exports
  logd queue keys exports -n 100 -F json
"""


@app.command("keys", cls=Command, help=KEYS_HELP)
def keys(
    ctx: typer.Context,
    name: Name,
    limit: Annotated[
        int,
        typer.Option(
            "--limit", "-n", min=1, max=LISTED_KEYS_MAX, metavar="N", help="Stop after N."
        ),
    ] = 10,
) -> None:
    from logd.cli.terminal.output import hand_over
    from logd.cli.views import queue_view

    invocation = invocation_of(ctx)
    with admin_for(invocation, name) as admin:
        found = admin.queue(name).busiest_keys(limit)
    queue_view.emit_keys(invocation, found)
    hand_over()
    if not found:
        invocation.say(f"no job with a key waits in {name}")
