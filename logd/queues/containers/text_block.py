"""The texts of some hundred jobs, packed so that each can be read by itself.

Ids of neighbouring jobs look alike. Each text is cut into a *head*, as long as the shortest text,
and a *tail*. What all heads have in common is kept once, as a template:

    order-17a, order-18b, order-19c0  ->  template order-1%c%c, fillings 7a 8b 9c, tails "" "" 0

Fillings that are all hexadecimal digits take half a byte each, so a UUID takes 16 bytes.
"""

from __future__ import annotations

from array import array
from binascii import hexlify, unhexlify
from bisect import bisect_left
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import accumulate, pairwise
from struct import Struct
from typing import Final

from logd.queues.containers.packing import from_bytes, narrowed, to_bytes

_HEX_DIGITS: Final = b"0123456789abcdef"
#: The memory of a block's Python objects.
_BLOCK_BYTES: Final = 550
#: `base`, `gaps`, `is_hex`, the widths of `offsets` and `borders`, and the sizes of five parts.
_HEADER: Final = Struct("<qI?BB5I")


@dataclass(slots=True, frozen=True)
class TextBlock:
    """An immutable table of offsets and texts, sorted by offset."""

    base: int
    #: Distances from `base`.
    offsets: array[int]
    template: bytes
    #: How many bytes of each head the template leaves open.
    gaps: int
    is_hex: bool
    fillings: bytes
    tails: bytes
    #: Where each tail begins and the last one ends, plus a constant. Empty without tails.
    borders: array[int]

    @classmethod
    def of(cls, by_offset: Mapping[int, bytes]) -> TextBlock:
        offsets = sorted(by_offset)
        texts = [by_offset[offset] for offset in offsets]
        width = min(map(len, texts))
        tails, borders = [], array("b")
        if max(map(len, texts)) > width:
            texts, tails = [text[:width] for text in texts], [text[width:] for text in texts]
            _, borders = narrowed(list(accumulate(map(len, tails), initial=0)))
        template, fillings = _template_of(texts)
        gaps = len(fillings) // len(texts)
        if is_hex := not fillings.translate(None, _HEX_DIGITS):
            fillings = unhexlify(fillings + b"0" * (len(fillings) % 2))
        return cls(*narrowed(offsets), template, gaps, is_hex, fillings, b"".join(tails), borders)

    @classmethod
    def decode(cls, frame: bytes) -> TextBlock:
        base, gaps, is_hex, offset_width, border_width, *sizes = _HEADER.unpack_from(frame)
        parts = [frame[a:b] for a, b in pairwise(accumulate(sizes, initial=_HEADER.size))]
        offsets, borders = from_bytes(parts[0], offset_width), from_bytes(parts[1], border_width)
        template, fillings, tails = parts[2:]
        return cls(base, offsets, template, gaps, is_hex, fillings, tails, borders)

    def encode(self) -> bytes:
        offsets, borders = self.offsets, self.borders
        parts = to_bytes(offsets), to_bytes(borders), self.template, self.fillings, self.tails
        fields = self.base, self.gaps, self.is_hex, offsets.itemsize, borders.itemsize
        return b"".join((_HEADER.pack(*fields, *map(len, parts)), *parts))

    @property
    def nbytes(self) -> int:
        numbers = sum(len(each) * each.itemsize for each in (self.offsets, self.borders))
        return _BLOCK_BYTES + numbers + len(self.template) + len(self.fillings) + len(self.tails)

    def row_of(self, offset: int) -> int:
        """-1 if there is none. The offset must not lie behind the block."""
        row = bisect_left(self.offsets, offset - self.base)
        return row if self.offsets[row] == offset - self.base else -1

    def text(self, row: int) -> bytes:
        start = row * self.gaps
        end = start + self.gaps
        if self.is_hex:
            digits = hexlify(self.fillings[start // 2 : (end + 1) // 2])
            filling = digits[start % 2 : start % 2 + self.gaps]
        else:
            filling = self.fillings[start:end]
        head = self.template % tuple(filling)
        if borders := self.borders:
            return head + self.tails[borders[row] - borders[0] : borders[row + 1] - borders[0]]
        return head

    def without(self, removed: int) -> dict[int, bytes]:
        """The texts by offset, but for the rows whose bits are set."""
        rows = enumerate(self.offsets)
        return {self.base + at: self.text(row) for row, at in rows if not removed >> row & 1}


def _template_of(heads: list[bytes]) -> tuple[bytes, bytes]:
    """The template of texts of one length, and the fillings of one text after another."""
    joined, width = b"".join(heads), len(heads[0])
    template, varying = [], []
    for at in range(width):
        column = joined[at::width]
        if column == column[:1] * len(heads):
            template.append(column[:1].replace(b"%", b"%%"))
        else:
            template.append(b"%c")
            varying.append(column)
    fillings = bytearray(len(varying) * len(heads))
    for at, column in enumerate(varying):
        fillings[at :: len(varying)] = column
    return b"".join(template), bytes(fillings)
