"""What can happen to the journal of a node that is down: damage, cuts, and lost files."""

from __future__ import annotations

from collections.abc import Callable

from logd.storage import read_all, remove_tree
from logd.storage.memory_files import MemoryFiles
from tests.sim.synced_journal import FRAME
from tests.support.flips import unobserved

#: Takes a file's bytes, and where one of its frames begins and ends; returns what is left.
_Change = Callable[[bytes, int, int], bytes]

_CHANGES: dict[str, _Change] = {
    "flipped bit": lambda data, _, end: data[: end - 1] + bytes([data[end - 1] ^ 1]) + data[end:],
    "zeroed frame": lambda data, at, end: data[:at] + bytes(end - at) + data[end:],
    "zeroed end": lambda data, at, _: data[:at].ljust(len(data), b"\0"),
    "cut at a border": lambda data, at, _: data[:at],
    "cut in a frame": lambda data, at, end: data[: (at + end) // 2],
    "emptied": lambda *_: b"",
}
KINDS = (*_CHANGES, "removed file", "removed folder")


def spoil_journal(files: MemoryFiles, kind: str, frames_behind: int = 0) -> bool:
    """Spoil the newest file that has frames, so many before its last. False: there is none."""
    with unobserved(files):
        for entry in reversed(files.list_dir("journal") if files.exists("journal") else ()):
            path = f"journal/{entry.name}"
            data = read_all(files, path)
            if frames := _frames(data, bytes.fromhex(entry.name[21:37])):
                break
        else:
            return False
        if kind == "removed folder":
            remove_tree(files, "journal")
            files.sync_dir("")
        elif kind == "removed file":
            files.unlink(path)
            files.sync_dir("journal")
        else:
            file = files.open(path)
            file.truncate(0)
            file.pwrite([_CHANGES[kind](data, *frames[-1 - frames_behind :][0])], 0)
            file.sync()
            file.close()
        return True


def _frames(data: bytes, marker: bytes) -> list[tuple[int, int]]:
    frames, at = [], 0
    while data.startswith(marker, at) and at + FRAME.size <= len(data):
        end = at + FRAME.size + FRAME.unpack_from(data, at)[3]
        if end > len(data):
            break
        frames.append((at, end))
        at = end
    return frames
