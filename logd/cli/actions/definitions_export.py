"""`logd definitions export`: write the definitions to a file or to stdout."""

from __future__ import annotations

import json
import os
import tempfile
from pathlib import Path

from logd_wire.words import printable

from logd.cli.connection.connect import open_admin
from logd.cli.exits import complain
from logd.cli.options import Invocation
from logd.definitions.document import ORIGINALS_FIELD
from logd.definitions.exporting import export_definitions


def export_file(invocation: Invocation, path: str, vhost: str | None, *, in_use: bool) -> None:
    with open_admin(invocation) as admin:
        lists, notes, digests = export_definitions(admin, vhost, in_use=in_use)
    text = json.dumps({**lists, ORIGINALS_FIELD: digests} if digests else lists, indent=2) + "\n"
    if path == "-":
        print(text, end="")
    else:
        _write_private(Path(path), text)
        counts = (f"{name}: {len(entries):,}" for name, entries in lists.items() if entries)
        invocation.say(f"wrote {path} ({', '.join(counts)})")
    for note in notes:
        complain(printable(note))


def _write_private(path: Path, text: str) -> None:
    """Replace the file in one step with one that only its owner can read."""
    if path.exists() and not path.is_file():
        # A pipe or a device must stay what it is.
        path.write_text(text, encoding="utf-8")
        return
    target = path.resolve()
    try:
        with tempfile.TemporaryDirectory(dir=target.parent) as folder:
            descriptor, temporary = tempfile.mkstemp(dir=folder)
            with open(descriptor, "w", encoding="utf-8") as file:
                file.write(text)
            os.replace(temporary, target)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None
