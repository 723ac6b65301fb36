"""The search for a text in records, and the part of a record that a list keeps."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import chain
from operator import attrgetter, itemgetter
from typing import Final

from logd_client import Record

RawRecord = Record[bytes, bytes]

#: What a list keeps of a value, and of a key or the value of a header.
VALUE_BYTES: Final = 4096
FIELD_BYTES: Final = 256
HEADERS_SHOWN: Final = 20
_LINE_BYTES: Final = 200
_BYTES_BEFORE_MATCH: Final = 40
_BYTES_AFTER_MATCH: Final = 160
#: So many records are ruled out together, which is several times as fast as one by one.
_RECORDS_JOINED: Final = 256

_KEY: Final = attrgetter("key")
_VALUE: Final = attrgetter("value")
_HEADERS: Final = attrgetter("headers")


@dataclass(frozen=True, slots=True)
class Match:
    """The first place of the text in a record: its field, and the bytes around it."""

    field: str
    before: bytes
    text: bytes
    after: bytes


class Search:
    """A text to find in keys, values and headers, whatever the case of its ASCII letters.

    The text is also found as JSON escapes it, since pages show JSON without the escapes.
    """

    def __init__(self, text: str) -> None:
        spellings = (text, json.dumps(text)[1:-1], json.dumps(text, ensure_ascii=False)[1:-1])
        encoded = (each.encode("utf-8", "surrogateescape").lower() for each in spellings)
        self._needles = tuple(dict.fromkeys(encoded))

    def matching(self, records: Sequence[RawRecord]) -> list[RawRecord]:
        """The records that have the text."""
        found: list[RawRecord] = []
        for first in range(0, len(records), _RECORDS_JOINED):
            some = records[first : first + _RECORDS_JOINED]
            hits: set[int] = set()
            for field in (_KEY, _VALUE):
                if self._is_in(_joined(map(field, some))):
                    hits.update(at for at, data in enumerate(map(field, some)) if self._is_in(data))
            if self._may_be_in_headers(some):
                hits.update(at for at, record in enumerate(some) if self._is_in_headers(record))
            found += [some[at] for at in sorted(hits)]
        return found

    def locate(self, record: RawRecord) -> Match | None:
        """Where the text is in a record."""
        fields = [("value", record.value), ("key", record.key)]
        for name, value in record.headers:
            fields += [("header", name.encode()), ("header", value)]
        for field, data in fields:
            lowered = (data or b"").lower()
            for needle in self._needles:
                if data and (at := lowered.find(needle)) >= 0:
                    end = at + len(needle)
                    before = data[max(at - _BYTES_BEFORE_MATCH, 0) : at]
                    if at > _BYTES_BEFORE_MATCH:
                        before = "…".encode() + before.lstrip(bytes(range(0x80, 0xC0)))
                    return Match(field, before, data[at:end], head(data[end:], _BYTES_AFTER_MATCH))
        return None

    def _is_in(self, data: bytes | None) -> bool:
        return data is not None and any(map(data.lower().__contains__, self._needles))

    def _may_be_in_headers(self, records: Sequence[RawRecord]) -> bool:
        headers = list(chain.from_iterable(map(_HEADERS, records)))
        names = "".join(set(map(itemgetter(0), headers)))
        return self._is_in(names.encode()) or self._is_in(_joined(map(itemgetter(1), headers)))

    def _is_in_headers(self, record: RawRecord) -> bool:
        return any(self._is_in(name.encode()) or self._is_in(data) for name, data in record.headers)


def _joined(parts: Iterable[bytes | None]) -> bytes:
    return b"".join(filter(None, parts))


@dataclass(frozen=True, slots=True)
class Excerpt:
    """A record with its long fields cut. `value_bytes` is the size of the whole value."""

    record: RawRecord
    value_bytes: int
    is_cut: bool
    match: Match | None

    @property
    def key_line(self) -> str:
        return _line(self.record.key or b"", FIELD_BYTES)

    @property
    def value_line(self) -> str:
        return _line(self.record.value or b"", _LINE_BYTES)


def _line(data: bytes, size: int) -> str:
    """The start of text on one line, or of binary data in hexadecimal."""
    start = head(data, size)
    try:
        text = re.sub(r"[\t\r\n]\s*", " ", start.decode())
    except UnicodeDecodeError:
        text = "\0"
    return start[: size // 3].hex(" ") if "\0" in text else text


def excerpt(record: RawRecord, search: Search | None = None) -> Excerpt:
    """What a list keeps of `record`: at most 15 KiB."""
    short = record._replace(
        key=record.key and head(record.key, FIELD_BYTES),
        value=record.value and head(record.value, VALUE_BYTES),
        headers=tuple(
            (name[:FIELD_BYTES], value and head(value, FIELD_BYTES))
            for name, value in record.headers[:HEADERS_SHOWN]
        ),
    )
    is_cut = short != record._replace(headers=tuple(record.headers))
    match = None if search is None else search.locate(record)
    return Excerpt(short, len(record.value or b""), is_cut, match)


def head(data: bytes, size: int) -> bytes:
    """At most `size` bytes of `data`, cut between characters, so that text stays valid UTF-8."""
    end = size
    while end < len(data) and end > size - 3 and data[end] & 0xC0 == 0x80:
        end -= 1
    return data[:end]
