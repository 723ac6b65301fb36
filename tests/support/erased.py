"""The search for marked records in files and objects, also within compressed batches."""

import re
from contextlib import suppress

from logd_wire import decode_batch
from logd_wire.errors import LogdError

#: Where a batch has the version of its format.
_MAGIC_AT = 16


def has_mark(data, mark):
    """It knows no file's format, and tries each place at which a batch could begin."""
    if mark in data:
        return True
    for magic in re.finditer(b"\x02", data[_MAGIC_AT:]):
        with suppress(LogdError):
            records = decode_batch(data, magic.start())
            if any(mark in (each.key or b"") or mark in (each.value or b"") for each in records):
                return True
    return False


def files_with(folder, mark):
    found = []
    for path in folder.rglob("*"):
        # A running node unlinks files.
        with suppress(FileNotFoundError):
            if path.is_file() and has_mark(path.read_bytes(), mark):
                found.append(path)
    return found
