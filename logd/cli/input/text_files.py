"""Text as editors, spreadsheets and Windows tools save it: byte-order marks and line ends."""

from __future__ import annotations

import codecs
import os
import re
import sys
from typing import BinaryIO

_FILE_BYTES_MAX = 64 * 2**20

#: UTF-32 comes first: its little-endian mark begins with that of UTF-16.
MARKS = {
    codecs.BOM_UTF32_LE: "UTF-32-LE",
    codecs.BOM_UTF32_BE: "UTF-32-BE",
    codecs.BOM_UTF16_LE: "UTF-16-LE",
    codecs.BOM_UTF16_BE: "UTF-16-BE",
    codecs.BOM_UTF8: "UTF-8",
}
_NOT_TEXT = (
    (rb"\x1f\x8b\x08|\x28\xb5\x2f\xfd|\xfd7zXZ|BZh\d1AY", "a compressed file; unpack it first"),
    (rb"PK\x03\x04|\xd0\xcf\x11\xe0", "a workbook or an archive; export it as text"),
    (rb"\0?(?:[\t\n\r -~]\0){4}", "UTF-16 without a byte-order mark; save it as UTF-8"),
)


class NotText(ValueError):
    """A file cannot be decoded. The message says why and what to do, without the file's name."""


def encoding_of(head: bytes) -> str:
    """The encoding that the byte-order mark names; UTF-8 without one."""
    return next((name for mark, name in MARKS.items() if head.startswith(mark)), "UTF-8")


def mistaken_for_text(head: bytes) -> str | None:
    """What a file that begins with `head` is instead of text, and the remedy; None: unknown."""
    return next((what for pattern, what in _NOT_TEXT if re.match(pattern, head)), None)


def read_text(path: str | os.PathLike[str]) -> str:
    """The file's text with LF line ends and no byte-order marks. Raises OSError or NotText."""
    # Windows has no such file.
    if path == "/dev/stdin":
        return text_of(sys.stdin.buffer)
    with open(path, "rb") as file:
        return text_of(file)


def text_of(file: BinaryIO) -> str:
    """Like `read_text`, for the rest of an open file."""
    data = file.read(_FILE_BYTES_MAX + 1)
    if len(data) > _FILE_BYTES_MAX:
        raise NotText(f"it is larger than {_FILE_BYTES_MAX // 2**20} MiB; check the file name")
    if what := mistaken_for_text(data):
        raise NotText(f"it looks like {what}")
    encoding = encoding_of(data)
    try:
        return _normalized(data.decode(encoding))
    except UnicodeDecodeError as error:
        line = _normalized(data[: error.start].decode(encoding)).count("\n") + 1
        raise NotText(
            f"line {line} is not {encoding} text (byte {data[error.start]:#04x}); "
            "save the file as UTF-8"
        ) from None


def _normalized(text: str) -> str:
    # Concatenated files have a mark at the start of each part.
    return re.sub("(?m)^\ufeff+", "", re.sub("\r\r?\n|\r", "\n", text))
