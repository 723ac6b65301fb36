"""Reads the header blocks of one connection."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from logd_wire.http2.frames import ProtocolError, header_fields

if TYPE_CHECKING:
    from hpack import Decoder

#: A connection remembers a few small blocks, because calls and their answers repeat.
_KNOWN_BLOCKS_MAX: Final = 3
_KNOWN_BLOCK_BYTES_MAX: Final = 512


class HeaderReader:
    """Give it every block in order, also that of an ended call: a block may change the table."""

    __slots__ = ("_bytes_max", "_decoder", "_known")

    def __init__(self, bytes_max: int) -> None:
        """`bytes_max` bounds a compressed block, and what it inflates to."""
        self._bytes_max = bytes_max
        self._known: dict[bytes, Mapping[bytes, bytes]] = {}
        #: Made at the first compressed block, which neither a node nor the Python client sends.
        self._decoder: Decoder | None = None

    def read(self, block: bytes) -> Mapping[bytes, bytes]:
        """Raises ProtocolError."""
        known = self._known
        if (fields := known.get(block)) is not None:
            return fields
        # Plain literals are read much faster without `hpack`, and leave its table as it is.
        with suppress(ProtocolError):
            fields = header_fields(block)
            if len(block) <= _KNOWN_BLOCK_BYTES_MAX:
                if len(known) == _KNOWN_BLOCKS_MAX:
                    known.clear()
                known[block] = fields
            return fields
        return self._inflate(block)

    def _inflate(self, block: bytes) -> Mapping[bytes, bytes]:
        from hpack import Decoder, HPACKError

        if len(block) > self._bytes_max:
            raise ProtocolError(f"compressed headers have {len(block)} bytes")
        self._decoder = self._decoder or Decoder(self._bytes_max)
        try:
            return dict(self._decoder.decode(block, raw=True))
        except (HPACKError, ValueError) as error:
            raise ProtocolError(f"headers cannot be read ({type(error).__name__})") from None
