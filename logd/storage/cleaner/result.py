"""What a step of a pass hands back, as plain data."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from typing import Any

from logd.storage.layout import CLEANED_SUFFIX
from logd.storage.segment import SIDECAR_SUFFIXES


class CleaningError(Exception):
    """The log cannot be cleaned; the message says why. The step has changed nothing."""


class NoRoomError(CleaningError):
    """The disk has too little room for the next cleaned segment."""


class CleaningAbortedError(Exception):
    """The pass was told to stop."""


@dataclass(frozen=True, slots=True)
class CleanedFile:
    """A file that can take the place of the segments in `[base_offset, next_offset)`.

    It lies under `name` and, with its sidecars, below the partition's directory. `counters` are
    those of its digest.
    """

    name: str
    base_offset: int
    next_offset: int
    size: int
    sources: tuple[int, ...]
    counters: dict[str, int]
    epoch_starts: tuple[tuple[int, int], ...]
    #: The payload of its `.aborted` file, in hexadecimal.
    aborted: str = ""

    def sidecar(self, suffix: str) -> str:
        """The name of a file beside it."""
        return self.name.removesuffix(CLEANED_SUFFIX) + suffix + CLEANED_SUFFIX

    @property
    def names(self) -> tuple[str, ...]:
        """Every name that belongs to it."""
        return (self.name, *(self.sidecar(suffix) for suffix in SIDECAR_SUFFIXES))


@dataclass(frozen=True, slots=True)
class CleaningResult:
    """One step of a pass. It has finished one group of segments, or none."""

    generation: int
    now_ms: int
    #: The log is clean below it once the last step is in place.
    mapped_end: int
    #: Where the pass continues once this step is in place.
    rewritten_end: int
    is_last: bool
    #: When the tombstones that the pass has left so far make the log due.
    horizon_ms: int
    #: The tombstones and markers that the pass has dropped so far lie below it; 0: none.
    forgotten_end: int
    keys: int
    #: What the step has read and written.
    io_bytes: int
    #: The base offsets of the group. The remaining fields describe it.
    sources: tuple[int, ...] = ()
    #: None: the group is one segment, which stays as it is.
    file: CleanedFile | None = None
    bytes_before: int = 0
    bytes_after: int = 0
    records_before: int = 0
    records_after: int = 0
    #: How many of its offsets a queue needs; None in a pass by key.
    needed: int | None = None

    def to_plain(self) -> dict[str, Any]:
        """What JSON can carry."""
        return asdict(self)

    @classmethod
    def from_plain(cls, plain: dict[str, Any]) -> CleaningResult:
        """The result that `to_plain` was called on."""
        sources, file = tuple(plain["sources"]), plain["file"]
        if file is not None:
            epoch_starts = tuple((epoch, at) for epoch, at in file["epoch_starts"])
            file = CleanedFile(**{**file, "sources": sources, "epoch_starts": epoch_starts})
        return cls(**{**plain, "sources": sources, "file": file})
