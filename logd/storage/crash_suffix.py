"""Crash recovery of a log's suffix, which is what lies beyond the ledger after an unclean stop.

It is found, and put into fresh files. The crash windows are described in `recovery`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from logd_wire.errors import StorageFullError

from logd.storage.epochs import LeaderEpochs
from logd.storage.files import Files, is_no_space, join, pwrite_all
from logd.storage.layout import COPY_SUFFIX, Layout
from logd.storage.segment import (
    LOG_SUFFIX,
    Segment,
    SegmentIndex,
    remove_segment_files,
    remove_sidecars,
    segment_name,
)
from logd.storage.walk import Walker

_COPY_BYTES = 4 << 20


class SuffixBegin(NamedTuple):
    """The suffix begins with the batch at `offset`.

    It lies at `position` in the segment `segment_base` (-1: there is none), or at the start of a
    file of its own.
    """

    offset: int
    segment_base: int
    position: int


class SuffixFile(NamedTuple):
    """A piece of the suffix: bytes from `source_position` on, and the segment it will be."""

    source_base: int
    source_position: int
    segment: Segment


@dataclass(slots=True)
class Suffix:
    """Pieces that follow each other from `begin` on, and how much behind them is dropped."""

    begin: SuffixBegin
    files: list[SuffixFile] = field(default_factory=list)
    cut_bytes: int = 0
    removed: list[str] = field(default_factory=list)

    @property
    def size(self) -> int:
        return sum(file.segment.size for file in self.files)


def find_suffix(
    files: Files,
    directory: str,
    layout: Layout,
    *,
    begin: SuffixBegin,
    epochs: LeaderEpochs | None,
    count: Callable[[Walker, Segment], object],
) -> Suffix:
    """Follow valid batches from `begin` on, from file to file, up to the first that does not fit.

    `count` adds those of each file to its new segment.
    """
    suffix = Suffix(begin)
    source, position = begin.segment_base, begin.position
    if begin.offset in layout.segments and begin.offset != source:
        source, position = begin.offset, 0
    expected = begin.offset
    while source >= 0 and position < (size := layout.segments[source]):
        segment = Segment(directory, expected)
        segment.index = SegmentIndex()
        with Walker.over(
            files,
            join(directory, segment_name(source) + LOG_SUFFIX),
            segment_base=source,
            position=position,
            end_position=size,
            expected=expected,
            epochs=epochs,
        ) as walker:
            count(walker, segment)
        if segment.batches:
            suffix.files.append(SuffixFile(source, position, segment))
        expected = walker.expected
        goes_on = walker.position >= size and expected in layout.segments and expected != source
        source, position = (expected, 0) if goes_on else (-1, 0)
    suffix.cut_bytes = _bytes_beyond(layout, begin) - suffix.size
    return suffix


def _bytes_beyond(layout: Layout, begin: SuffixBegin) -> int:
    beyond = sum(size for base, size in layout.segments.items() if base >= begin.offset)
    if begin.segment_base >= 0:
        beyond += layout.segments[begin.segment_base] - begin.position
    return beyond


def install_suffix(
    files: Files,
    directory: str,
    layout: Layout,
    suffix: Suffix,
    *,
    last: Segment | None,
    cut_at: int | None,
) -> list[str]:
    """Make the suffix durable in fresh files and remove what is not part of it.

    `last` is the segment below the suffix, cut to `cut_at` bytes (None: left as it is). Returns the
    names that were removed. Raises StorageFullError, with everything still as it was.
    """
    for piece in suffix.files:
        _copy(files, directory, piece)
    for piece in suffix.files:
        path = join(directory, segment_name(piece.segment.base_offset))
        files.rename(path + LOG_SUFFIX + COPY_SUFFIX, path + LOG_SUFFIX)
        remove_sidecars(files, piece.segment)
    if suffix.files:
        files.sync_dir(directory)
    if last is not None and cut_at is not None and layout.segments[last.base_offset] > cut_at:
        file = files.open(last.path)
        try:
            file.truncate(cut_at)
            file.sync()
        finally:
            file.close()
    removed = []
    kept = {piece.segment.base_offset for piece in suffix.files}
    for base in sorted(layout.segments, reverse=True):
        if base >= suffix.begin.offset and base not in kept:
            segment = Segment(directory, base)
            remove_segment_files(files, segment)
            removed.append(segment_name(base) + LOG_SUFFIX)
    if suffix.files or removed or last is not None:
        files.sync_dir(directory)
    return removed


def _no_room(directory: str, piece: SuffixFile) -> StorageFullError:
    return StorageFullError(
        f"no space to recover {piece.segment.size} bytes of {directory}",
        hint="free space on the data directory's disk; it is tried again by itself",
    )


def _copy(files: Files, directory: str, piece: SuffixFile) -> None:
    if files.free_bytes() < piece.segment.size:
        # Not begun, so that an attempt does not take the last room from everybody else.
        raise _no_room(directory, piece)
    source = files.open(
        join(directory, segment_name(piece.source_base) + LOG_SUFFIX), read_only=True
    )
    try:
        target = files.open(piece.segment.path + COPY_SUFFIX, create=True)
        try:
            target.truncate(0)
            for done in range(0, piece.segment.size, _COPY_BYTES):
                size = min(_COPY_BYTES, piece.segment.size - done)
                pwrite_all(target, source.pread(size, piece.source_position + done), done)
            target.sync()
        finally:
            target.close()
    except OSError as error:
        if not is_no_space(error):
            raise
        raise _no_room(directory, piece) from error
    finally:
        source.close()
