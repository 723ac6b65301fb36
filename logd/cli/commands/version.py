"""`logd version`."""

from __future__ import annotations

import typer

from logd import __version__
from logd.cli.options import command, invocation_of
from logd.cli.process.platform_info import versions
from logd.cli.terminal.output import emit

HELP = """Print the version of logd. With -v, also list its dependencies.

\b
Examples:
  logd version
  logd version -v                        the batch codec and produce path in use, too
"""


@command("version", HELP)
def version(ctx: typer.Context) -> None:
    invocation = invocation_of(ctx)
    if invocation.format is None and not invocation.verbose:
        print(f"logd {__version__}")
        return
    found = {"logd": __version__, **versions()}
    emit(
        invocation,
        document=found,
        tables=[("versions", ["PACKAGE", "VERSION"], list(found.items()))],
        names=list(found),
    )
