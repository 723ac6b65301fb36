"""Putting the journal's entries back into their segments, before any log is opened.

    read -> restore each log: write, sync -> raise the ledger, sync -> delete the journal

Every step can be repeated, and the journal goes last, so a crash in between only starts it over.
Bytes are written even where they seem to be there: after a failed sync they are only in the page
cache. No file is made: a missing segment was trimmed, or opening reports it as damage.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import zip_longest

from logd_wire.errors import StorageFullError
from logd_wire.words import counted

from logd.storage.data_dir import PARTITIONS, DataDirectory, partition_name
from logd.storage.files import Files, is_no_space, join, pwrite_all, read_all
from logd.storage.journal import delete_journal
from logd.storage.journal_format import (
    ENTRY,
    JOURNAL,
    JournalName,
    StoredFrame,
    parse_journal_name,
    read_frames,
)
from logd.storage.ledger import Ledger, LogKey
from logd.storage.recovery_point import remove_point
from logd.storage.segment import Segment


@dataclass(slots=True)
class Run:
    """Adjacent entries of one segment."""

    segment_base: int
    position: int
    data: bytearray

    @property
    def end(self) -> int:
        return self.position + len(self.data)


@dataclass(slots=True)
class JournaledLog:
    """What the journal holds of one log, and the end offset that it proves."""

    runs: list[Run] = field(default_factory=list)
    end_offset: int = 0


class Replay:
    """The contents of a journal, without the entries below their logs' floors."""

    def __init__(self, files: Files, floors: Mapping[LogKey, int]) -> None:
        """Read the journal, if there is one. Raises OSError."""
        self._files = files
        self.logs: dict[LogKey, JournaledLog] = {}
        self.frames = 0
        #: Frames that do not verify although later ones do, in words.
        self.damage: list[str] = []
        listed = files.list_dir(JOURNAL) if files.exists(JOURNAL) else ()
        names = sorted(filter(None, (parse_journal_name(each.name) for each in listed)))
        for name, following in zip_longest(names, names[1:]):
            end = self._read(name, floors)
            # A file is made only once all earlier frames are durable.
            if following is not None and end < following.first_sequence:
                lost = counted(following.first_sequence - end, "frame")
                self.damage.append(f"{join(JOURNAL, str(name))}: {lost} at its end cannot be read")

    def _read(self, name: JournalName, floors: Mapping[LogKey, int]) -> int:
        """Return the sequence that follows the last frame of the file."""
        path, end = join(JOURNAL, str(name)), name.first_sequence
        for frame in read_frames(name, read_all(self._files, path)):
            self.frames += 1
            end = frame.sequence + 1
            if frame.lost:
                lost = counted(frame.lost, "frame")
                self.damage.append(f"{path}: {lost} before byte {frame.position} cannot be read")
            self._add(frame, floors)
        return end

    def _add(self, frame: StoredFrame, floors: Mapping[LogKey, int]) -> None:
        """A full journal has half a million entries, so this makes no object for one."""
        payload, at, logs, unpack = frame.payload, 0, self.logs, ENTRY.unpack_from
        size, head_bytes = len(payload), ENTRY.size
        while at < size:
            topic_id, partition, base, position, end_offset, length = unpack(payload, at)
            key, at = (topic_id, partition), at + head_bytes + length
            if floors and frame.sequence < floors.get(key, 0):
                continue
            log = logs.get(key) or logs.setdefault(key, JournaledLog())
            log.end_offset = end_offset
            run = log.runs[-1] if log.runs else None
            if run and run.segment_base == base and run.position + len(run.data) == position:
                run.data += payload[at - length : at]
            else:
                log.runs.append(Run(base, position, bytearray(payload[at - length : at])))

    @property
    def size_bytes(self) -> int:
        return sum(len(run.data) for log in self.logs.values() for run in log.runs)

    def segments(self, keys: Iterable[LogKey]) -> Iterator[tuple[str, list[Run]]]:
        """Yield the path and the runs of each segment of these logs that exists."""
        for key in keys:
            by_base: dict[int, list[Run]] = {}
            for run in self.logs[key].runs:
                by_base.setdefault(run.segment_base, []).append(run)
            for base, runs in by_base.items():
                path = Segment(join(PARTITIONS, partition_name(key)), base).path
                if self._files.exists(path):
                    yield path, runs

    def restore(self, keys: Iterable[LogKey]) -> None:
        """Write and sync the entries of some logs; any thread. Raises StorageFullError, OSError."""
        for path, runs in self.segments(keys):
            file = self._files.open(path)
            try:
                for run in runs:
                    pwrite_all(file, memoryview(run.data), run.position)
                file.sync()
            except OSError as error:
                if is_no_space(error):
                    raise StorageFullError(
                        f"no space to restore {path} from the journal",
                        hint=f"free {self.size_bytes} bytes on that disk, then start the node "
                        f"again; {JOURNAL}/ holds acknowledged records, so leave it in place",
                    ) from error
                raise
            finally:
                file.close()

    def raised_ends(self, ends: Mapping[LogKey, int]) -> dict[LogKey, int]:
        """Return the ends that the journal proves beyond those of the ledger."""
        return {
            key: log.end_offset
            for key, log in self.logs.items()
            if log.end_offset > ends.get(key, 0)
        }

    def finish(self, directory: DataDirectory, ledger: Ledger) -> None:
        """Every log is restored: tell the ledger, and delete the journal. Raises OSError."""
        if self.damage:
            # Any log may lack bytes below its point, and only a scan tells which.
            for path in directory.partitions().values():
                remove_point(self._files, path)
        if ends := self.raised_ends(ledger.ends):
            try:
                ledger.append(ends)
                ledger.sync()
            except OSError as error:
                # A ledger that lags is safe: recovery only copies more than it had to.
                if not is_no_space(error):
                    raise
        delete_journal(directory, ledger)
