"""The search for a text in records, and the part of a record that a list keeps."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain
from operator import attrgetter
from typing import Final

from logd_client import Record

from logd.console.topics.decoding import Framed, stored_of
from logd.model.amqp_values import to_bytes
from logd.reports import spellings
from logd.reports.dead_letters import DeadLetter, dead_letter_of
from logd.reports.messages import readable_headers
from logd.reports.search import TextSearch

RawRecord = Record[bytes, bytes]

#: What a list keeps of a value, and of a key or the value of a header.
VALUE_BYTES: Final = 4096
FIELD_BYTES: Final = 256
HEADERS_SHOWN: Final = 20
_LINE_BYTES: Final = 200
_BYTES_BEFORE_MATCH: Final = 20
_BYTES_AFTER_MATCH: Final = 160
#: So many records are ruled out together, which is several times as fast as one by one.
_RECORDS_JOINED: Final = 256

_HEADERS: Final = attrgetter("headers")


@dataclass(frozen=True, slots=True)
class Match:
    """The first place of the text in a record: its field, and the bytes around it."""

    field: str
    before: bytes
    text: bytes
    after: bytes


class Search:
    """A text to find in the keys, values and headers of records, decoded and as stored, and a key
    that they must have exactly. Either may be empty."""

    def __init__(self, text: str, key: str = "") -> None:
        self._text = TextSearch(text) if text else None
        self._key = key
        self._stored_keys = {to_bytes(key), key_shown_as(key)}

    def _is_key(self, data: bytes | None) -> bool:
        """As it is stored, decoded, or shown: in hexadecimal, or with escapes."""
        if data is None:
            return False
        is_stored = data in self._stored_keys or stored_of(data) in self._stored_keys
        return is_stored or ("\\" in self._key and spellings.text(data) == self._key)

    def matching(self, records: Sequence[RawRecord]) -> list[RawRecord]:
        """The records that have the key and the text."""
        if self._key:
            records = [each for each in records if self._is_key(each.key)]
        if self._text is None:
            return list(records)
        may_be_in, is_in = self._text.may_be_in, self._text.is_in
        found: list[RawRecord] = []
        for first in range(0, len(records), _RECORDS_JOINED):
            some = records[first : first + _RECORDS_JOINED]
            hits: set[int] = set()
            for column in _columns(some):
                if may_be_in(_joined(column)):
                    hits.update(at for at, data in enumerate(column) if is_in(data))
            headers = [each and readable_headers(each) for each in map(_HEADERS, some)]
            if may_be_in(_joined(_header_lines(chain.from_iterable(headers)))):
                lines = map(_header_lines, headers)
                hits.update(at for at, each in enumerate(lines) if any(map(is_in, each)))
            found += [some[at] for at in sorted(hits)]
        return found

    def locate(self, record: RawRecord) -> Match | None:
        """Where the text is in a record."""
        if self._text is None:
            return None
        fields = [("value", record.value), ("key", record.key)]
        fields += [(name, data.stored) for name, data in fields if isinstance(data, Framed)]
        fields += [("header", line) for line in _header_lines(readable_headers(record.headers))]
        for field, stored in fields:
            if stored and (place := self._text.place_in(stored)):
                data, start, end = place.spelling, place.start, place.end
                before = data[max(start - _BYTES_BEFORE_MATCH, 0) : start]
                if start > _BYTES_BEFORE_MATCH:
                    before = "…".encode() + before.lstrip(bytes(range(0x80, 0xC0)))
                marked = head(data[start:end], VALUE_BYTES)
                return Match(field, before, marked, head(data[end:], _BYTES_AFTER_MATCH))
        return None


def key_shown_as(text: str) -> bytes:
    """The key that a list shows as `text`, which for a binary one is hexadecimal."""
    with suppress(ValueError):
        if _line(binary := bytes.fromhex(text), 3 * len(binary)) == text.lower():
            return binary
    return to_bytes(text)


def _columns(records: Sequence[RawRecord]) -> Iterator[list[bytes | None]]:
    """The keys and the values, and their stored bytes if those may differ."""
    for name in ("key", "value"):
        column = list(map(attrgetter(name), records))
        yield column
        if Framed in map(type, column):
            yield list(map(stored_of, column))


def _header_lines(headers: Iterable[tuple[str, bytes | None]]) -> list[bytes]:
    """Each header as a page shows it: its name, and its value beside that."""
    return [b"%b %b" % (name.encode(), value or b"") for name, value in headers]


def _joined(parts: Iterable[bytes | None]) -> bytes:
    return b"\0".join(filter(None, parts))


@dataclass(frozen=True, slots=True)
class Framing:
    """The schema that a record's key or value names, and why it is not decoded, if it is not."""

    field: str
    schema_id: int
    reason: str
    message: str | None
    loss: str


def framings(record: RawRecord) -> list[Framing]:
    """One for each field of `record` that names a schema."""
    fields = (("key", record.key), ("value", record.value))
    return [
        Framing(name, data.schema_id, data.reason, data.message, data.loss)
        for name, data in fields
        if isinstance(data, Framed)
    ]


@dataclass(frozen=True, slots=True)
class Excerpt:
    """A record with its long fields cut. `value_bytes` is the size of the whole stored value."""

    record: RawRecord
    value_bytes: int
    is_cut: bool
    match: Match | None
    framings: Sequence[Framing]
    dead_letter: DeadLetter | None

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
    headers = tuple(readable_headers(record.headers))
    short = record._replace(
        key=record.key and head(record.key, FIELD_BYTES),
        value=record.value and head(record.value, VALUE_BYTES),
        headers=tuple(
            (name[:FIELD_BYTES], value and head(value, FIELD_BYTES))
            for name, value in headers[:HEADERS_SHOWN]
        ),
    )
    is_cut = short != record._replace(headers=headers)
    match = None if search is None else search.locate(record)
    size = len(stored_of(record.value) or b"")
    return Excerpt(short, size, is_cut, match, framings(record), dead_letter_of(record))


def head(data: bytes, size: int) -> bytes:
    """At most `size` bytes of `data`, cut between characters, so that text stays valid UTF-8."""
    end = size
    while end < len(data) and end > size - 3 and data[end] & 0xC0 == 0x80:
        end -= 1
    return data[:end]
