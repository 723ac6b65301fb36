"""Kafka's primitive encodings: a bounded reader and a writer that does not copy large values."""

from __future__ import annotations

import struct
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
COPIED_BYTES_MAX: Final = 16 * KIB
_ONE_BYTE: Final = tuple(bytes([value]) for value in range(0x80))


class MalformedError(InvalidRequestError):
    """Bytes that are not a request of a served API. The connection cannot continue."""


class Reader:
    """Reads one frame from front to back. Every method raises MalformedError."""

    __slots__ = ("_data", "_elements", "at", "flexible")

    def __init__(self, data: Buffer, *, flexible: bool = False) -> None:
        self._data = memoryview(data)
        self.at = 0
        self._elements = 0
        #: Whether lengths are varints.
        self.flexible = flexible

    def _beyond_end(self, size: int) -> MalformedError:
        return MalformedError(f"a field of {size} bytes at byte {self.at} exceeds the frame")

    def take(self, size: int) -> memoryview:
        at = self.at
        if (end := at + size) > len(self._data):
            raise self._beyond_end(size)
        self.at = end
        return self._data[at:end]

    def peek(self, size: int) -> memoryview:
        """The next `size` bytes, or all that are left."""
        return self._data[self.at : self.at + size]

    def unpack(self, layout: Struct) -> tuple[Any, ...]:
        try:
            values = layout.unpack_from(self._data, self.at)
        except struct.error:
            raise self._beyond_end(layout.size) from None
        self.at += layout.size
        return values

    def varint(self) -> int:
        try:
            value = self._data[self.at]
            self.at += 1
            if value < 0x80:
                return value
            value &= 0x7F
            for shift in (7, 14, 21, 28):
                byte = self._data[self.at]
                self.at += 1
                value |= (byte & 0x7F) << shift
                if byte < 0x80:
                    return value
        except IndexError:
            raise self._beyond_end(1) from None
        raise MalformedError(f"the varint before byte {self.at} has more than 5 bytes")

    def length(self, layout: Struct) -> int:
        """The length of a string, of bytes or of an array; negative for null."""
        return self.varint() - 1 if self.flexible else self.unpack(layout)[0]

    def array(self, name: str) -> range:
        """The elements of an array that may not be null."""
        if (count := self.length(INT32)) < 0:
            raise MalformedError(f"the field {name} is null")
        return self.elements(count)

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
            raise MalformedError(f"the string before byte {self.at} is not UTF-8") from None

    def tags(self) -> dict[int, memoryview]:
        """The tagged fields at the end of a struct."""
        if not (count := self.varint()):
            return {}
        return {self.varint(): self.take(self.varint()) for _ in self.elements(count)}


def encoded_length(layout: Struct, value: int, flexible: bool) -> bytes:
    """The length of a string, of bytes or of an array; -1 for null."""
    if not flexible:
        return layout.pack(value)
    value += 1
    encoded = b""
    while value > 0x7F:
        encoded += (value & 0x7F | 0x80).to_bytes()
        value >>= 7
    return encoded + _ONE_BYTE[value]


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
        self.tail += encoded_length(layout, value, self.flexible)

    def put(self, data: Buffer) -> None:
        if len(data) <= COPIED_BYTES_MAX:
            self.tail += data
        else:
            self.tail = bytearray()
            self.parts += (data, self.tail)
