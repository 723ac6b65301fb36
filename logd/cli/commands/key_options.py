"""The options with which `logd get` and `logd consume` name a key that has a schema."""

from __future__ import annotations

from typing import Annotated

import typer

from logd.cli.terminal.completion import subject_names

KeySchema = Annotated[
    str | None,
    typer.Option(
        "--key-schema",
        metavar="SUBJECT",
        help="KEY is JSON; find it in any version of this subject.",
        autocompletion=subject_names,
    ),
]
KeyMessage = Annotated[
    str | None,
    typer.Option(
        "--key-message",
        metavar="NAME",
        help="The Protobuf message of --key-schema; default: the first.",
    ),
]
