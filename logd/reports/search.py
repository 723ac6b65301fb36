"""The search for a text in a stored value, under every spelling that a page gives that value."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from logd.reports import spellings

_SPACES: Final = b" \t\n\r\x0b\x0c"
_LOWER: Final = bytes(range(256)).lower()
_NO_BREAK_SPACE: Final = "\N{NO-BREAK SPACE}".encode()
_HEX_PAIRS: Final = re.compile(rb"(?<!\S)[0-9a-f]{2}(?:\s+[0-9a-f]{2})*(?!\S)")
_CONTROL: Final = re.compile(rb"[\x00-\x08\x0e-\x1f]")


@dataclass(frozen=True, slots=True)
class TextMatch:
    """Where a text was found: `spelling[start:end]`."""

    spelling: bytes
    start: int
    end: int


class TextSearch:
    """A text to find in values, as they are stored or as a page shows them.

    The case of ASCII letters does not count. Neither does the amount of white space, and beside
    JSON's punctuation there may be none: pages indent JSON, and browsers join the lines of a paste.
    """

    def __init__(self, text: str) -> None:
        # A line that a page has cut begins or ends with an ellipsis.
        text = text.strip().strip("…") or text
        # Some browsers copy a no-break space as a plain one, so both count as that.
        text = text.replace(_NO_BREAK_SPACE.decode(), " ")
        forms = dict.fromkeys((text, json.dumps(text, ensure_ascii=False)[1:-1]))
        self._typed = [each.encode("utf-8", "surrogateescape").lower() for each in forms]
        self._needles = [(_squeezed(each), _spaced(each)) for each in self._typed]
        self._has_escape = "\\" in text
        pairs = max(_HEX_PAIRS.findall(self._typed[0]), key=len, default=b"")
        self._hex = bytes.fromhex(pairs.decode())
        self._has_dot = "." in text

    def is_in(self, data: bytes | None) -> bool:
        """Whether a value has the text."""
        return data is not None and self.may_be_in(data) and self.place_in(data) is not None

    def may_be_in(self, data: bytes) -> bool:
        """A quick test of one value, or of many that are joined by zero bytes. False is certain."""
        if self._hex and self._hex in data:
            return True
        for spelling in self._text_spellings(data):
            squeezed = _squeezed(spelling)
            if any(needle in squeezed for needle, _ in self._needles):
                return True
        return self._has_dot and self._needles[0][0] in _squeezed(spellings.letters(data))

    def place_in(self, data: bytes) -> TextMatch | None:
        """The first place of the text in a value."""
        for spelling in self._spellings(data):
            lowered = spelling.lower()
            for typed, (squeezed, spaced) in zip(self._typed, self._needles, strict=True):
                if (start := lowered.find(typed)) >= 0:
                    return TextMatch(spelling, start, start + len(typed))
                at = _squeezed(spelling).find(squeezed) if squeezed else -1
                if at >= 0 and spaced in _spaced(lowered):
                    start = _behind(spelling, at + 1) - 1
                    return TextMatch(spelling, start, _behind(spelling, at + len(squeezed)))
        return None

    def _text_spellings(self, data: bytes) -> Iterator[bytes]:
        for each in dict.fromkeys((spellings.unescaped(data), data)):
            spaced = each.replace(_NO_BREAK_SPACE, b" ")
            yield spaced
            if self._has_escape:
                yield spellings.text(spaced).encode()

    def _spellings(self, data: bytes) -> Iterator[bytes]:
        yield from self._text_spellings(data)
        if (self._hex or self._has_dot) and not _is_text(data):
            if self._hex:
                yield data.hex(" ").encode()
            yield spellings.hex_rows(data).encode()


def _squeezed(data: bytes) -> bytes:
    return data.translate(_LOWER, _SPACES)


def _spaced(data: bytes) -> bytes:
    """`data` with single spaces, and none beside JSON's punctuation."""
    data = b" ".join(data.split())
    for mark in (b"{", b"}", b"[", b"]", b",", b":"):
        data = data.replace(b" " + mark, mark).replace(mark + b" ", mark)
    return data


def _behind(data: bytes, count: int) -> int:
    """The index behind the first `count` bytes that are no white space."""
    end = 0
    while count and end < len(data):
        part = data[end : end + count]
        end, count = end + len(part), count - len(_squeezed(part))
    return end


def _is_text(data: bytes) -> bool:
    try:
        data.decode()
    except UnicodeDecodeError:
        return False
    return _CONTROL.search(data) is None
