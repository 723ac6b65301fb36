"""A compiled shortcut between tuples and protobuf messages of one repeated field of flat entries.

protobuf is the definition. The shortcut returns None for whatever is out of the ordinary, and
always where the compiled codec is not in use; the caller then asks protobuf.

A row is a tuple. Its first item is a key: 16 bytes in field 1, and an int32 from 0 on in field 2.
A layout names the field and the kind of every other item:

    i, q   int32, int64 from 0 on         o   optional int64 from 0 on; -1: absent
    s, z   sint32, sint64 from -1 on      b   bool
    n, t   absent: None, an empty tuple   y   bytes; written last, also when empty
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from logd_wire._codec import CODEC

__all__ = ["RawMessage", "flat_layout", "pack_flat", "unpack_flat"]

R = TypeVar("R", bound=tuple[Any, ...])


class RawMessage(NamedTuple):
    """The bytes of a message, where a stream expects a message."""

    data: bytes

    def SerializeToString(self, *, deterministic: bool = False) -> bytes:
        del deterministic
        return self.data


def flat_layout(entries: int, columns: Iterable[tuple[int, int, str]]) -> bytes:
    """`entries` is the number of the repeated field; a column is (index in a row, field, kind)."""
    ordered = sorted(columns, key=lambda column: (column[2] == "y", column[1]))
    return bytes([entries]) + b"".join(bytes([at, field, ord(kind)]) for at, field, kind in ordered)


if TYPE_CHECKING or CODEC == "pure":

    def pack_flat(_layout: bytes, _rows: tuple[tuple[Any, ...], ...], /) -> bytes | None:
        """Return the message with these entries."""
        return None

    def unpack_flat(
        _layout: bytes, _data: bytes, _row: type[R], _key: type, _rows_max: int, /
    ) -> list[R] | None:
        """Return the entries of a message that has no other field."""
        return None

else:
    from logd_wire._speed import pack_flat, unpack_flat
