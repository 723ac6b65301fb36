"""`logd transaction …`."""

from __future__ import annotations

from typing import Annotated

import typer
from logd_wire.words import counted, printable

from logd.cli.options import Command, Format, Invocation, confirm, group, invocation_of
from logd.cli.terminal.completion import transactional_ids

app = group("List, describe and abort transactions.", name="transaction")

TransactionalId = Annotated[
    str, typer.Argument(metavar="ID", help="A transactional id.", autocompletion=transactional_ids)
]
AsJson = Annotated[bool, typer.Option("--json", help="The same as -F json.")]


def _invocation(ctx: typer.Context, *, as_json: bool) -> Invocation:
    invocation = invocation_of(ctx)
    if as_json:
        invocation.format = Format.JSON
    return invocation


LIST_HELP = """List transactional ids with the state of their transactions.

OPEN is the age of a transaction that read_committed consumers are waiting for.

\b
Examples:
  logd transaction list
  logd transaction list --open
  logd transaction list --open -F name
"""


@app.command("ls", cls=Command, help="The same as list.", hidden=True)
@app.command("list", cls=Command, help=LIST_HELP)
def list_transactions(
    ctx: typer.Context,
    only_open: Annotated[
        bool, typer.Option("--open", help="Only ids whose transaction is not complete.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    from logd.cli.connection.connect import open_admin
    from logd.cli.views import transaction_view

    invocation = _invocation(ctx, as_json=as_json)
    with open_admin(invocation) as admin:
        transaction_view.emit_list(invocation, admin.list_transactions(only_open=only_open))


DESCRIBE_HELP = """Describe a transactional id, with the partitions of its open transaction.

\b
Examples:
  logd transaction describe billing-1
  logd transaction describe billing-1 --json
"""


@app.command("describe", cls=Command, help=DESCRIBE_HELP)
def describe(ctx: typer.Context, name: TransactionalId, as_json: AsJson = False) -> None:
    from logd.cli.connection.connect import open_admin
    from logd.cli.views import transaction_view

    invocation = _invocation(ctx, as_json=as_json)
    with open_admin(invocation) as admin:
        transaction_view.emit_description(invocation, admin.describe_transaction(name))


ABORT_HELP = """Abort the ongoing transaction of an id, as its timeout would.

Its records and offsets are discarded, and waiting consumers continue. Its producer gets an error,
and may begin a new transaction. The command succeeds if no transaction is open, and never undoes a
commit. It asks for confirmation only in a terminal, and -y skips that.

\b
Examples:
  logd transaction abort billing-1
  logd transaction abort billing-1 -y --json
"""


@app.command("abort", cls=Command, help=ABORT_HELP)
def abort(ctx: typer.Context, name: TransactionalId, as_json: AsJson = False) -> None:
    from logd.cli.connection.connect import open_admin
    from logd.cli.views import transaction_view

    invocation = _invocation(ctx, as_json=as_json)
    confirm(invocation, f"Abort the transaction of {printable(name)}?")
    with open_admin(invocation) as admin:
        aborted = admin.abort_transaction(name)
    transaction_view.emit_aborted(invocation, name, aborted=aborted)
    invocation.say(
        f"the transaction of {printable(name)} is aborted"
        if aborted
        else f"{printable(name)} has no ongoing transaction"
    )


FORGET_HELP = """Forget unused transactional ids, as their expiry would.

An id with an unfinished transaction stays. It asks for confirmation only in a terminal, and -y
skips that.

\b
Examples:
  logd transaction forget ads.
  logd transaction forget '' --idle 2d -y
"""


@app.command("forget", cls=Command, help=FORGET_HELP)
def forget(
    ctx: typer.Context,
    prefix: Annotated[str, typer.Argument(metavar="PREFIX", help="What the ids begin with.")],
    idle: Annotated[
        str, typer.Option("--idle", metavar="DURATION", help="Only ids unused for this long.")
    ] = "1h",
    as_json: AsJson = False,
) -> None:
    from logd.cli.connection.connect import open_admin
    from logd.cli.terminal.output import emit
    from logd.model.units import parse_duration_ms

    invocation, idle_ms = _invocation(ctx, as_json=as_json), parse_duration_ms(idle)
    confirm(invocation, f"Forget all ids that begin with {prefix!r} and are unused for {idle}?")
    with open_admin(invocation) as admin:
        count = admin.forget_transactional_ids(prefix, idle_ms=idle_ms)
    emit(invocation, document={"prefix": prefix, "forgotten": count}, tables=[], names=[])
    invocation.say(f"{counted(count, 'transactional id')} forgotten")
