"""Kafka's primitive encodings: a bounded reader and a writer that does not copy large values."""

from __future__ import annotations

from struct import Struct
from typing import Any, Final

from logd_wire.errors import InvalidRequestError
from logd_wire.limits import KIB
from logd_wire.records import Buffer

INT16: Final = Struct(">h")
INT32: Final = Struct(">i")
STRING_BYTES_MAX: Final = 2**15 - 1
#: Array elements and tagged fields in one message. An element of one byte decodes into an object
#: of hundreds, so the size of the frame alone bounds neither memory nor time.
ELEMENTS_MAX: Final = 100_000
#: A smaller value is cheaper to copy than to pass to the socket as a buffer of its own.
_COPIED_BYTES_MAX: Final = 16 * KIB


class MalformedError(InvalidRequestError):
    """Bytes that are not a request of a served API. The connection cannot continue."""


class Reader:
    """Reads one frame from front to back. Every method raises MalformedError."""

    __slots__ = ("_at", "_data", "_elements", "flexible")

    def __init__(self, data: Buffer, *, flexible: bool = False) -> None:
        self._data = memoryview(data)
        self._at = 0
        self._elements = 0
        #: Whether lengths are varints.
        self.flexible = flexible

    def take(self, size: int) -> memoryview:
        at = self._at
        self._at = end = at + size
        if end > len(self._data):
            raise MalformedError(f"a field of {size} bytes at byte {at} exceeds the frame")
        return self._data[at:end]

    def unpack(self, layout: Struct) -> tuple[Any, ...]:
        return layout.unpack(self.take(layout.size))

    def varint(self) -> int:
        value = 0
        for shift in (0, 7, 14, 21, 28):
            byte = self.take(1)[0]
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                return value
        raise MalformedError(f"the varint before byte {self._at} has more than 5 bytes")

    def length(self, layout: Struct) -> int:
        """The length of a string, of bytes or of an array; negative for null."""
        return self.varint() - 1 if self.flexible else self.unpack(layout)[0]

    def elements(self, count: int) -> range:
        """Count `count` elements against the message's limit."""
        self._elements += count
        if self._elements > ELEMENTS_MAX:
            raise MalformedError(
                f"the request has more than {ELEMENTS_MAX} elements", hint="split it"
            )
        return range(count)

    def text(self, size: int) -> str:
        if size > STRING_BYTES_MAX:
            raise MalformedError(f"a string has {size} bytes, more than {STRING_BYTES_MAX}")
        try:
            return str(self.take(size), "utf-8")
        except UnicodeDecodeError:
            raise MalformedError(f"the string before byte {self._at} is not UTF-8") from None

    def tags(self) -> dict[int, memoryview]:
        """The tagged fields at the end of a struct."""
        if not (count := self.varint()):
            return {}
        return {self.varint(): self.take(self.varint()) for _ in self.elements(count)}


class Writer:
    """Collects a message as a list of buffers. Small values go to `tail`, the last one."""

    __slots__ = ("flexible", "parts", "tail")

    def __init__(self, *, flexible: bool) -> None:
        self.flexible = flexible
        self.tail = bytearray()
        self.parts: list[Buffer] = [self.tail]

    def varint(self, value: int) -> None:
        while value > 0x7F:
            self.tail.append(value & 0x7F | 0x80)
            value >>= 7
        self.tail.append(value)

    def length(self, layout: Struct, value: int) -> None:
        """The length of a string, of bytes or of an array; -1 for null."""
        if self.flexible:
            self.varint(value + 1)
        else:
            self.tail += layout.pack(value)

    def put(self, data: Buffer) -> None:
        if len(data) <= _COPIED_BYTES_MAX:
            self.tail += data
        else:
            self.tail = bytearray()
            self.parts += (data, self.tail)
