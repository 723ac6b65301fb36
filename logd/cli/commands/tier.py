"""`logd tier …`, and `logd cluster claim-tier`."""

from __future__ import annotations

from typing import Annotated

import typer

from logd.cli.options import Command, confirm, group, invocation_of
from logd.cli.terminal.completion import topic_names

app = group("Check the objects of tiered topics.", name="tier")

VERIFY_HELP = """Read every object of a tiered topic, and report what is missing or damaged.

Each partition's leader downloads its objects and checks their checksums, so this costs as many
bytes as the tier has. It changes nothing. It exits with 1 if it finds damage, and fails if a
leader cannot use the bucket, even before the first upload.

\b
Examples:
  logd tier verify orders
  logd tier verify orders -p 3 -F json
"""


@app.command("verify", cls=Command, help=VERIFY_HELP)
def verify(
    ctx: typer.Context,
    topic: Annotated[str, typer.Argument(metavar="TOPIC", autocompletion=topic_names)],
    partitions: Annotated[
        list[int] | None,
        typer.Option(
            "-p", "--partition", metavar="N", min=0, help="Only this partition; may be repeated."
        ),
    ] = None,
) -> None:
    from logd.cli.actions.tier_verify import verify_topic

    verify_topic(invocation_of(ctx), topic, partitions)


CLAIM_HELP = """Make this cluster the owner of its tier, so that it uploads and deletes again.

A copy of a cluster has its original's objects, and only one of the two may change them. Run this
when health reports tier_not_owned after a move or a recovery, and never on a copy whose original
is still needed: the original stops uploading, and this cluster deletes by its own retention.

Before the first upload, it also makes the cluster accept a corrected tier.location.

\b
Examples:
  logd cluster claim-tier
"""


def claim_tier(ctx: typer.Context) -> None:
    from logd.cli.connection.connect import open_admin
    from logd.cli.terminal.output import emit

    invocation = invocation_of(ctx)
    with open_admin(invocation) as admin:
        confirm(
            invocation, "Claim the tier? Any other cluster that uses its objects may lose them."
        )
        location = admin.claim_tier()
    emit(
        invocation,
        document={"location": location},
        tables=[("claimed", ["LOCATION"], [[location]])],
        names=[location],
    )
