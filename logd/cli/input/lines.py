"""The input of `logd produce`, cut into lines. Every step works on whole chunks, for speed."""

from __future__ import annotations

import select
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from typing import BinaryIO

from logd_wire.errors import RecordTooLargeError
from logd_wire.text import decoded, text_of

_READ_BYTES = 128 * 1024


def read_chunks(stream: BinaryIO) -> Iterator[bytes]:
    """Yield bytes as they arrive, until the end of the input."""
    # Only the raw file tells a pause of a non-blocking input (None) from its end (b"").
    read: Callable[[int], bytes | None] = getattr(stream, "raw", stream).read
    while (chunk := read(_READ_BYTES)) != b"":
        if chunk is None:
            select.select([stream], [], [])
        else:
            yield chunk


def split(chunks: Iterable[bytes], delimiter: bytes, bytes_max: int) -> Iterator[list[bytes]]:
    """Yield what has arrived, cut at `delimiter`, without it; the last piece may lack it."""
    rest = bytearray()
    for chunk in chunks:
        # Only what is new is searched, so a long record costs no more than its size.
        searched = max(0, len(rest) - len(delimiter) + 1)
        rest += chunk
        if rest.find(delimiter, searched) >= 0:
            pieces = bytes(rest).split(delimiter)
            rest = bytearray(pieces.pop())
            yield pieces
        if len(rest) > bytes_max:
            raise RecordTooLargeError(
                f"the input has a record of more than {bytes_max} bytes: "
                f"{bytes(rest[:40])!r}… (no delimiter {delimiter!r} found)",
                hint="name the input's delimiter with -D",
            )
    if rest:
        yield [bytes(rest)]


def text_chunks(stream: BinaryIO) -> Iterator[bytes]:
    """The input in UTF-8. Raises NotText: for a file at once, for a pipe where it is found."""
    file = getattr(stream, "raw", stream)
    if file.seekable() and not file.isatty():
        start = file.tell()
        for is_unchanged in (_is_plain_ascii, _checked):
            found = is_unchanged(stream)
            file.seek(start)
            if found:
                return read_chunks(stream)
    return map(str.encode, decoded(read_chunks(stream)))


def _is_plain_ascii(stream: BinaryIO) -> bool:
    """Whether it is ASCII without NUL and CR, of which only the head needs more checks."""
    chunks = read_chunks(stream)
    if (head := next(chunks, b"")).isascii():
        text_of(head)
    return all(
        chunk.isascii() and b"\0" not in chunk and b"\r" not in chunk
        for chunk in chain([head], chunks)
    )


def _checked(stream: BinaryIO) -> bool:
    """Whether the text is its own bytes, which spares decoding them again. Raises NotText."""
    found: set[int] = set()

    def noted(chunk: bytes) -> bytes:
        # CR, and a byte of each byte-order mark.
        found.update(each for each in b"\r\xef\xff" if each in chunk)
        return chunk

    deque(decoded(map(noted, read_chunks(stream))), maxlen=0)
    return not found
