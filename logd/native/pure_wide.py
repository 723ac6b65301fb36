"""The inner loop of the node's `WideSet`, which holds sorted 128-bit numbers in chunks."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, MutableSequence, Sequence


def remove_wide(
    numbers: Iterable[int],
    group_shift: int,
    parts: tuple[Sequence[Sequence[MutableSequence[int]]], list[int], bytearray],
    every: int,
    fallback: Callable[[int], int],
    /,
) -> list[int]:
    """See `WideSet.remove_all`.

    A chunk is two arrays of type "Q": the high and the low halves. `fallback` may be asked to
    remove any number. It always is for the last of a chunk, in a chunk that is `shared`, and
    in one whose length is a multiple of `every`.
    """
    (chunks, lasts, shared), found = parts, []
    for number in numbers:
        index = bisect_left(lasts, number)
        highs, lows = chunks[index]
        at = bisect_left(highs, number >> 64)
        is_simple = lows[at] == number & (2**64 - 1) and number != lasts[index]
        if is_simple and not shared[index] and len(highs) % every:
            del highs[at], lows[at]
            above = highs[at] << 64 | lows[at]
            found.append(0 if (above ^ number) >> group_shift else above - number)
        else:
            found.append(fallback(number))
    return found
