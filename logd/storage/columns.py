"""Converts between parallel arrays and rows of big-endian numbers, without a loop over the rows."""

from __future__ import annotations

import sys
from array import array
from typing import Final

#: Rows are moved in words of this size, which divides that of every column.
_WORD_BYTES: Final = 4


def pack_rows(*columns: array[int]) -> bytes:
    """Return one row for each index of the columns, which have the same length."""
    width = sum(column.itemsize for column in columns) // _WORD_BYTES
    rows, at = array("I", [0]) * (width * len(columns[0])), 0
    for column in columns:
        words, step = array("I", _swapped(column[:]).tobytes()), column.itemsize // _WORD_BYTES
        for word in range(step):
            rows[at + word :: width] = words[word::step]
        at += step
    return rows.tobytes()


def unpack_rows(data: bytes, typecodes: str) -> list[array[int]]:
    """Return the columns of whole rows; `typecodes` has the array type of each."""
    steps = [array(code).itemsize // _WORD_BYTES for code in typecodes]
    rows, width, at = array("I", data), sum(steps), 0
    columns = []
    for code, step in zip(typecodes, steps, strict=True):
        words = array("I", [0]) * (len(rows) // width * step)
        for word in range(step):
            words[word::step] = rows[at + word :: width]
        columns.append(_swapped(array(code, words.tobytes())))
        at += step
    return columns


def _swapped(column: array[int]) -> array[int]:
    if sys.byteorder == "little":
        column.byteswap()
    return column
