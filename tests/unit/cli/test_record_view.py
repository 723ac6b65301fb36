"""A batch of records is printed as a naive program prints them one by one."""

import base64
import io
import json
from contextlib import redirect_stdout

from hypothesis import example, given
from hypothesis import strategies as st
from logd_client import Record

from logd.cli.views.record_view import as_json, by_template, for_stdout, raw

_TRICKY = ['"', "\\", '", "', "],[", "\n", "\r\n", "\r", "\0", "%b", "%", "\x7f", "\x9b", "\u202e"]
_TEXTS = st.text(max_size=8) | st.lists(st.sampled_from(_TRICKY), max_size=4).map("".join)
_NUMBERS = st.integers(-(2**63), 2**63 - 1)
_UTF8 = st.none() | _TEXTS.map(str.encode)
# A surrogate, an overlong NUL, half a letter, and the frame of a schema.
_BINARY = st.binary(max_size=8) | st.sampled_from(
    [b"\xed\xa0\x80", b"\xc0\x80", b"\xc3", b"\0\0\0\0\x01\xfe"]
)


def _batches(data):
    headers = st.lists(st.tuples(_TEXTS, data), max_size=3).map(tuple)
    topics = st.sampled_from(["orders", "a/ü%s"])
    records = st.builds(Record, topics, _NUMBERS, _NUMBERS, data, data, headers, _NUMBERS)
    return st.lists(records, max_size=4)


BATCHES = _batches(_UTF8) | _batches(_UTF8 | _BINARY)
TSTYPES = {"orders": "create", "a/ü%s": "logappend"}
_LETTERS = "".join(map(chr, [*range(0xD800), *range(0xE000, 0x10100), 0x10FFFF]))
ALL_LETTERS = Record("orders", 0, 0, None, _LETTERS.encode(), ((_LETTERS, None),), 0)
_KINDS = [None, b"", b"null", b"\xff", 'ü"\r'.encode()]
MIXED = [
    Record("orders", 0, 0, key, value, (("a", value), ("b", key))[:count], 0)
    for key in _KINDS
    for value in _KINDS
    for count in range(3)
]


def made_for(is_terminal, make):
    stdout = io.StringIO()
    stdout.isatty = lambda: is_terminal
    with redirect_stdout(stdout):
        return make()


def tamed(text, escape):
    def steers(at, code):
        if code in (9, 10) or text.startswith("\r\n", at):
            return False
        return code < 32 or 127 <= code < 160 or 0x202A <= code < 0x202F or 0x2066 <= code < 0x206A

    return "".join(escape(it) if steers(at, ord(it)) else it for at, it in enumerate(text))


def shown(data, is_terminal):
    if not is_terminal:
        return data
    return tamed(data.decode(errors="backslashreplace"), lambda it: ascii(it)[1:-1]).encode()


def is_binary(data):
    return data is not None and data.decode(errors="ignore").encode() != data


def size(data):
    return -1 if data is None else len(data)


def document(record, with_value):
    found = {"topic": record.topic, "partition": record.partition, "offset": record.offset}
    found |= {"tstype": TSTYPES[record.topic], "ts": record.timestamp_ms, "headers": []}
    exact = []
    for name, data in record.headers:
        found["headers"] += name, None if data is None else data.decode(errors="backslashreplace")
        exact += name, None if data is None else base64.b64encode(data).decode()
    if any(is_binary(data) for _, data in record.headers):
        found["headers_base64"] = exact
    for name, data in [("key", record.key), ("payload", record.value)][: 1 + with_value]:
        found[name] = None if data is None or is_binary(data) else data.decode()
        if is_binary(data):
            found[f"{name}_base64"] = base64.b64encode(data).decode()
    return found if with_value else found | {"payload_bytes": size(record.value)}


@given(BATCHES, st.sampled_from([None, None, 2]), st.booleans(), st.booleans())
@example([ALL_LETTERS], None, True, False)
@example(MIXED, None, True, True)
@example(MIXED, None, False, False)
def test_json(records, indent, with_value, is_terminal):
    render = made_for(
        is_terminal, lambda: as_json(indent=indent, with_value=with_value, tstype=TSTYPES.get)
    )
    text = "".join(
        json.dumps(document(record, with_value), indent=indent, ensure_ascii=False) + "\n"
        for record in records
    )
    expected = tamed(text, lambda it: f"\\u{ord(it):04x}") if is_terminal else text
    assert render(records) == expected.encode()


@given(BATCHES, st.booleans())
@example(MIXED, True)
def test_values(records, is_terminal):
    expected = b"".join(shown((record.value or b"") + b"\n", is_terminal) for record in records)
    assert made_for(is_terminal, lambda: for_stdout(raw))(records) == expected


LITERALS = {"%%": b"%", "d": b"d", r"\x25": b"%", r"\n": b"\n", r"\x1b": b"\x1b", r"\xff": b"\xff"}


def field(record, token):
    headers = [name.encode() + (b"" if it is None else b"=" + it) for name, it in record.headers]
    found = {
        "%t": record.topic,
        "%p": record.partition,
        "%o": record.offset,
        "%T": record.timestamp_ms,
        "%k": record.key or b"",
        "%v": record.value or b"",
        "%s": record.value or b"",
        "%K": size(record.key),
        "%S": size(record.value),
        "%h": b",".join(headers),
    }[token]
    return found if isinstance(found, bytes) else str(found).encode()


@given(
    BATCHES,
    st.lists(st.sampled_from([*LITERALS, *(f"%{it}" for it in "tpoTkvsKSh")])),
    st.booleans(),
)
@example(MIXED, ["%k", "%K", "%v", "%S", "%h", "%%"], True)
def test_templates(records, pieces, is_terminal):
    expected = b"".join(
        LITERALS.get(piece) or shown(field(record, piece), is_terminal)
        for record in records
        for piece in pieces
    )
    assert made_for(is_terminal, lambda: by_template("".join(pieces)))(records) == expected
