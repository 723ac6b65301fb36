"""Searches every file of a simulated node for bytes, also inside compressed batches."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from logd_wire import decode_batch, iter_headers
from logd_wire.errors import LogdError

from logd.storage.files import join, read_all
from logd.storage.memory_files import MemoryFiles
from tests.support.flips import unobserved


def files_with(files: MemoryFiles, *marks: bytes) -> list[str]:
    """The paths that have any of the marks."""
    with unobserved(files):
        found = ((path, _inflated(path, read_all(files, path))) for path in _paths(files, ""))
        return [path for path, data in found if any(mark in data for mark in marks)]


def _paths(files: MemoryFiles, folder: str) -> Iterator[str]:
    for entry in files.list_dir(folder):
        path = join(folder, entry.name) if folder else entry.name
        yield from _paths(files, path) if entry.is_dir else [path]


def _inflated(path: str, data: bytes) -> bytes:
    parts = [data]
    with suppress(LogdError):
        for at, header in iter_headers(data) if ".log" in path else ():
            if header.attributes & 7:
                parts += [(it.key or b"") + (it.value or b"") for it in decode_batch(data, at)]
    return b"".join(parts)
