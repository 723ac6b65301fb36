"""`logd top`."""

from __future__ import annotations

import sys
from typing import Annotated

import typer

from logd.cli.exits import UsageProblem
from logd.cli.options import Command, Format, invocation_of, seconds_of

app = typer.Typer()

_INTERVAL_S_MIN = 0.2

HELP = """Show what needs attention, the nodes, and the busiest topics, groups and queues.

A terminal shows it live until q or Ctrl-C, also while the cluster does not answer. With --once, in
a pipe or as JSON, it is printed once, with the rates of one second; there --interval repeats it.

\b
Examples:
  logd top
  logd top --once -n 5
  logd top --once --json
  logd top --json --interval 10s    one document a line, until Ctrl-C
"""


@app.command("top", cls=Command, help=HELP)
def top(
    ctx: typer.Context,
    once: Annotated[bool, typer.Option("--once", help="Print once, and end.")] = False,
    interval: Annotated[
        str | None,
        typer.Option("--interval", metavar="TIME", help="Between updates; live, 1s by default."),
    ] = None,
    number: Annotated[
        int | None,
        typer.Option(
            "--number",
            "-n",
            min=1,
            metavar="N",
            help="Topics, groups and queues, of each. Default: what fits; printed, 20; JSON, all.",
        ),
    ] = None,
    as_json: Annotated[bool, typer.Option("--json", "-J", help="The same as -F json.")] = False,
) -> None:
    from logd.cli.top import watch

    invocation = invocation_of(ctx)
    if as_json:
        invocation.format = Format.JSON
    if invocation.format is Format.NAME:
        raise UsageProblem("-F name is for lists; top prints tables, -F json or -F yaml")
    if once and interval is not None:
        raise UsageProblem("--once and --interval exclude each other")
    interval_s = None if interval is None else _seconds(interval)
    is_table = invocation.format in (None, Format.TABLE, Format.WIDE)
    is_screen = sys.stdout.isatty() and invocation.environ.get("TERM") != "dumb"
    if is_screen and is_table and not once:
        watch.show_live(invocation, interval_s or 1.0, number)
    else:
        watch.print_samples(invocation, interval_s, number)


def _seconds(text: str) -> float:
    seconds = seconds_of("--interval", text)
    if seconds < _INTERVAL_S_MIN:
        raise UsageProblem(f"--interval: {text!r} is less than 200ms")
    return seconds
