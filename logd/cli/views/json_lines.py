"""The lines of `consume -J` for a batch of records, made field by field.

They are `json.dumps(envelope(record), ensure_ascii=False)` to the byte. orjson writes only the
strings, because it cannot put blanks after commas and colons.
"""

from __future__ import annotations

import io
from binascii import b2a_base64
from collections.abc import Callable, Sequence
from typing import Any, Final

import orjson

from logd.cli.input.template import Headers, filled, sizes
from logd.reports.records import base64_of, has_binary_header, readable, text_if_utf8

_START: Final = (
    b'{"topic": %b, "partition": %d, "offset": %d, "tstype": %b, "ts": %d, "headers": [%b], '
    b'"key": %b, '
)
#: An item to cut an array at. JSON has this byte only as an escape.
_END: Final = orjson.Fragment(b"\0")


def json_lines(records: Sequence[Any], tstype: Callable[[str], str], *, with_value: bool) -> bytes:
    """`tstype` gives that field for the name of a topic."""
    topics = [record.topic for record in records]
    names = {topic: orjson.dumps(topic) for topic in set(topics)}
    types = {topic: orjson.dumps(tstype(topic)) for topic in names}
    values = [record.value for record in records]
    return filled(
        _START + (b'"payload": %b}\n' if with_value else b'"payload_bytes": %d}\n'),
        len(records),
        [
            map(names.get, topics),
            [record.partition for record in records],
            [record.offset for record in records],
            map(types.get, topics),
            [record.timestamp_ms for record in records],
            _headers([record.headers for record in records]),
            _texts(b"key", [record.key for record in records]),
            _texts(b"payload", values) if with_value else sizes(values),
        ],
    )


def _listed(items: list[Any], spell: Callable[[bytes], str | None]) -> bytes:
    """An array with an item on each line: within a string, a line end is an escape.

    A call for each item would take 4 KiB for each.
    """
    return orjson.dumps(items, default=spell, option=orjson.OPT_INDENT_2)


def _strings(column: list[bytes | None], spell: Callable[[bytes], str | None]) -> list[bytes]:
    # A file finds line ends several times as fast as `split` does.
    lines = io.BytesIO(_listed([*column, _END], spell)).readlines()
    return [line[2:-2] for line in lines[1:-2]]


def _texts(name: bytes, column: list[bytes | None]) -> list[bytes]:
    try:
        return _strings(column, bytes.decode)
    except orjson.JSONEncodeError:
        texts = _strings(column, text_if_utf8)
        return [
            b'null, "%b_base64": "%b"' % (name, b2a_base64(data, newline=False))
            if data and text == b"null"
            else text
            for data, text in zip(column, texts, strict=True)
        ]


def _headers(column: list[Headers]) -> list[bytes]:
    try:
        return _items(column, bytes.decode)
    except orjson.JSONEncodeError:
        both = zip(column, _items(column, readable), _items(column, base64_of), strict=True)
        return [
            b'%b], "headers_base64": [%b' % (shown, exact) if has_binary_header(headers) else shown
            for headers, shown, exact in both
        ]


def _items(column: list[Headers], spell: Callable[[bytes], str | None]) -> list[bytes]:
    """For each record, its headers' names and values with commas between them."""
    items: list[object] = []
    for headers in column:
        for header in headers:
            items += header
        items.append(_END)
    parts = _listed(items, spell).replace(b"\n ", b"").split(b"\0")
    return [part[2:-2] for part in parts[:-1]]
