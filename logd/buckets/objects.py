"""What a store says of its objects."""

from __future__ import annotations

from typing import NamedTuple


class Entry(NamedTuple):
    """One object of a listing."""

    key: str
    size: int
    #: By the store's clock.
    modified_ms: int


class Version(NamedTuple):
    """An object as it was read."""

    data: bytes
    tag: str
    #: By the server's clock.
    modified_s: float
