"""Arrays of numbers in few bytes, in memory and in a checkpoint."""

from __future__ import annotations

import sys
from array import array
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, TypeVar

T = TypeVar("T")

_TYPECODES: Final = {1: "b", 2: "h", 4: "i", 8: "q"}


def narrowed(numbers: Sequence[int]) -> tuple[int, array[int]]:
    """A base, and each number's distance from it, in a type with some room on both sides."""
    low, high = min(numbers), max(numbers)
    base = (low + high) // 2
    for width in (1, 2, 4):
        if high - low < 3 * 256**width // 4:
            return base, array(_TYPECODES[width], [number - base for number in numbers])
    return 0, array("q", numbers)


def to_bytes(numbers: array[int]) -> bytes:
    """Little-endian."""
    if sys.byteorder == "big":
        numbers = numbers[:]
        numbers.byteswap()
    return numbers.tobytes()


def from_bytes(data: bytes | bytearray, width: int) -> array[int]:
    numbers = array(_TYPECODES[width], data)
    if sys.byteorder == "big":
        numbers.byteswap()
    return numbers


def handed_over(items: Iterable[T]) -> Iterator[T]:
    """Collect the items at once, and let go of each when it is taken."""
    left = deque(items)
    return (left.popleft() for _ in range(len(left)))
