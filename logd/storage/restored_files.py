"""Real files as a replay of the journal would leave them, for tools that change nothing."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from logd.storage.files import Entry, File, join
from logd.storage.real_files import RealFile, RealFiles
from logd.storage.replay import JournalRun


class _RestoredFile(RealFile):
    """A segment that is read with the journal's bytes laid over it."""

    __slots__ = ("_below", "_runs")

    def __init__(self, below: File, runs: Sequence[JournalRun]) -> None:
        super().__init__(-1, "", None)
        self._below = below
        self._runs = runs

    def pread(self, size: int, position: int) -> bytes:
        size = max(min(size, self.size() - position), 0)
        data = bytearray(self._below.pread(size, position).ljust(size, b"\0"))
        for run in self._runs:
            begin, end = max(run.position, position), min(run.end, position + size)
            if begin < end:
                part = run.data[begin - run.position : end - run.position]
                data[begin - position : end - position] = part
        return bytes(data)

    def size(self) -> int:
        return max(self._below.size(), self._runs[-1].end)

    def close(self) -> None:
        self._below.close()


class RestoredFiles(RealFiles):
    """The tree below `root`; `runs` are by the path of their segment. Only for reading."""

    def __init__(self, root: Path, runs: Mapping[str, Sequence[JournalRun]]) -> None:
        super().__init__(root)
        self._runs = runs

    def open(
        self, path: str, *, create: bool = False, exclusive: bool = False, read_only: bool = False
    ) -> RealFile:
        file = super().open(path, create=create, exclusive=exclusive, read_only=read_only)
        return _RestoredFile(file, self._runs[path]) if path in self._runs else file

    def size(self, path: str) -> int:
        runs = self._runs.get(path)
        return max(super().size(path), runs[-1].end if runs else 0)

    def list_dir(self, path: str) -> list[Entry]:
        return [
            entry._replace(size=max(entry.size, runs[-1].end))
            if (runs := self._runs.get(join(path, entry.name)))
            else entry
            for entry in super().list_dir(path)
        ]

    def differs(self, path: str) -> bool:
        """Whether the segment on the disk lacks some of the journal's bytes."""
        if not (runs := self._runs.get(path)):
            return False
        file = super().open(path, read_only=True)
        try:
            return any(file.pread(len(run.data), run.position) != run.data for run in runs)
        finally:
            file.close()
