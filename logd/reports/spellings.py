"""The ways in which stored bytes are written for people. Pages and searches share them."""

from __future__ import annotations

import json
import re
from functools import lru_cache
from typing import Final

from logd_wire import exact_json

HEX_BYTES_MAX: Final = 1024
#: Not printable to Python, but part of ordinary text.
_KEPT: Final = frozenset("\n\t\N{NO-BREAK SPACE}\N{IDEOGRAPHIC SPACE}\u200c\u200d\u202f")
_UNUSUAL: Final = re.compile(r"[^ -~\n\t]+")
#: A run of escapes is short enough to be cached, and does not end inside a surrogate pair.
_ESCAPES: Final = re.compile(
    rb"\\(?:\\|/|u[0-9a-fA-F]{4}(?:\\u[0-9a-fA-F]{4}){0,15}(?<![dD][89abAB]..))"
)
_LETTERS: Final = bytes(byte if 32 <= byte < 127 else ord(".") for byte in range(256))


def _escaped(found: re.Match[str]) -> str:
    run = found[0]
    if run.isprintable():
        return run
    return "".join(each if each.isprintable() or each in _KEPT else _escape(each) for each in run)


def _escape(character: str) -> str:
    if "\udc80" <= character <= "\udcff":
        return f"\\x{ord(character) - 0xDC00:02x}"
    return ascii(character)[1:-1]


def text(value: str | bytes) -> str:
    """`value` with control characters and invalid UTF-8 as escapes. Lines and tabs stay."""
    decoded = value.decode(errors="backslashreplace") if isinstance(value, bytes) else value
    return decoded if decoded.isprintable() else _UNUSUAL.sub(_escaped, decoded)


def stored(value: object) -> bytes:
    """The bytes that stand for a value: bytes and text as they are, anything else as JSON."""
    if isinstance(value, bytes):
        return value
    if not isinstance(value, str):
        try:
            value = exact_json.dumps(value, ensure_ascii=False)
        except (TypeError, ValueError, RecursionError):
            value = repr(value)
    return value.encode(errors="backslashreplace")


def unescaped(data: bytes) -> bytes:
    """`data` with the characters in place of those escapes that JSON does not need."""
    return _ESCAPES.sub(lambda found: _characters(found[0]), data) if b"\\" in data else data


@lru_cache(maxsize=4096)
def _characters(escapes: bytes) -> bytes:
    """The characters of a run of escapes. Invisible ones, quotes and backslashes stay escaped."""
    characters = json.loads(b'"' + escapes + b'"')
    return "".join(
        each if each.isprintable() and each not in '"\\' else json.dumps(each)[1:-1]
        for each in characters
    ).encode()


def letters(data: bytes) -> bytes:
    """Printable ASCII as it is, and a dot for each other byte."""
    return data.translate(_LETTERS)


def hex_rows(data: bytes) -> str:
    """The beginning of binary data in rows of position, bytes and letters."""
    rows = []
    for start in range(0, min(len(data), HEX_BYTES_MAX), 16):
        row = data[start : start + 16]
        rows.append(f"{start:04x}  {row.hex(' '):47}  {letters(row).decode()}")
    return "\n".join(rows)
