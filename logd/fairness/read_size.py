"""The size of a connection's reads. Work grows with requests far more than with bytes."""

from __future__ import annotations

from typing import Final

from logd_wire.limits import KIB, MIB

#: The requests that one read should bring at most.
READ_REQUESTS: Final = 48
FIRST_READ_BYTES: Final = 16 * KIB
READ_BYTES_MAX: Final = 4 * MIB
_READ_BYTES_MIN: Final = KIB


def next_read_bytes(allowed: int, received: int, requests: int) -> int:
    """The limit after a read that took `received` of `allowed` bytes, and brought `requests`."""
    if requests > READ_REQUESTS:
        return max(received * READ_REQUESTS // requests, _READ_BYTES_MIN)
    if received >= allowed:
        return min(allowed * READ_REQUESTS // max(requests, READ_REQUESTS // 4), READ_BYTES_MAX)
    return allowed
