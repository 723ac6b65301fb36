"""Flips bits in the stored batches of simulated nodes, which may be running."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from logd.storage.memory_files import MemoryFiles
from logd.storage.walk import Found, Walker


class StoredBatch(NamedTuple):
    offsets: range
    path: str
    position: int
    size: int


@contextmanager
def unobserved(files: MemoryFiles) -> Iterator[MemoryFiles]:
    """What is done to the files here meets no fault, and is not the node's doing."""
    hook, files.before = files.before, None
    try:
        yield files
    finally:
        files.before = hook


def intact_batches(files: MemoryFiles, folder: str) -> list[StoredBatch]:
    """The batches of a log whose checksums are right, by offset."""
    batches = []
    with unobserved(files):
        for name, _, size in files.list_dir(folder):
            if not name.endswith(".log"):
                continue
            base, path = int(name[:20]), f"{folder}/{name}"
            place = {"segment_base": base, "end_position": size, "expected": base}
            with Walker.over(files, path, **place, epochs=None, resync=True) as walker:
                for position, header, *_ in (one for one in walker if isinstance(one, Found)):
                    offsets = range(header.base_offset, header.next_offset)
                    batches.append(StoredBatch(offsets, path, position, header.size))
    return batches


def flip(files: MemoryFiles, batch: StoredBatch, bit: int = -1) -> None:
    """Flip one bit of a batch, durably; by default the last."""
    byte, shift = divmod(bit % (8 * batch.size), 8)
    with unobserved(files):
        file = files.open(batch.path)
        (old,) = file.pread(1, batch.position + byte)
        file.pwrite([bytes([old ^ 1 << shift])], batch.position + byte)
        file.sync()
        file.close()
