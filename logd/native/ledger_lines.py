"""The lines of the ledger, of which a busy node writes one for each log twenty times a second."""

from __future__ import annotations

import struct
from typing import TYPE_CHECKING, Final

from logd_wire.checksum import crc32c

from logd.native import IS_COMPILED

__all__ = ["LINE", "ledger_lines", "pure_ledger_lines"]

#: Topic id, partition and end offset. Their CRC follows.
LINE: Final = struct.Struct(">16sIq")


def pure_ledger_lines(ends: dict[tuple[bytes, int], int], /) -> bytes:
    bodies = [LINE.pack(*key, end_offset) for key, end_offset in ends.items()]
    return b"".join([body + crc32c(body).to_bytes(4) for body in bodies])


if TYPE_CHECKING or not IS_COMPILED:
    ledger_lines = pure_ledger_lines
else:
    from logd.native._compiled import ledger_lines
