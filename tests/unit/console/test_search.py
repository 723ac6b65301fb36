"""A page shows a value as it is stored, and a search finds whatever a page shows."""

from __future__ import annotations

import json

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from markupsafe import Markup

from logd.console.values import raw, shown
from logd.reports.search import TextSearch

_JSON = st.recursive(
    st.none() | st.integers() | st.floats() | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=6,
)
_STORED = st.one_of(
    st.binary(),
    st.text().map(str.encode),
    _JSON.map(lambda value: json.dumps([value], separators=",:").replace("/", "\\/").encode()),
    _JSON.map(lambda value: json.dumps([value], ensure_ascii=False, indent=4).encode()),
)


def plain(part):
    return part.striptags() if isinstance(part, Markup) else part


@given(_STORED, st.integers(0, 20), st.integers(1, 20))
@example(rb'{"a":{"url":"https:\/\/x\u0026y","b":[1,2]},"\u00FC":"\ud83d\ude00 \u0022"}', 0, 20)
@example(b"C:\\repo \x1b[0m\r\ncaf\xe9 au lait", 0, 20)
@example('["\xa0\ue000"]'.encode(), 0, 3)
@example(bytes(range(40)), 3, 20)
@example(b"\x00\x01ab\x02cd" * 2, 15, 1)
def test_any_words_of_a_page_find_their_value(data, first, count):
    it = shown(data)
    for part in (it.line, it.full, raw(data).full):
        words = plain(part).removesuffix("…").split(" ")
        if copied := " ".join(" ".join(filter(None, words)).split(" ")[first:][:count]).strip():
            is_only_a_position = it.kind == "binary" and " " not in copied and copied[0] == "0"
            assert TextSearch(copied).is_in(data) or is_only_a_position, copied


@pytest.mark.parametrize(
    ("text", "data"),
    [("order 1", b"order1"), ("1234", b"12 34"), ("41 42", b"AB"), ("a.b", b"a-b"), (" ", b"a")],
)
def test_what_no_page_shows_is_not_found(text, data):
    assert not TextSearch(text).is_in(data)


def test_the_place_is_the_stored_text_that_was_meant():
    place = TextSearch('"Status":  "paid"').place_in(b'{"id": 17, "status":"paid", "n": 1}')
    assert place.spelling[place.start : place.end] == b'"status":"paid"'


def test_json_keeps_its_keys_and_numbers():
    numbers = ["1e999", "-0", "1.10", "1E5", "NaN", "-Infinity", "9" * 5000]
    stored = '{"a":1,"a":2,"e":{ },"n":[' + ",".join(numbers) + "]}"
    assert "".join(plain(shown(stored).full).split()) == stored.replace(" ", "")


@given(_JSON)
def test_shown_json_means_what_the_stored_one_does(value):
    stored = json.dumps([value])
    page = shown(stored).full
    text = Markup(str(page).replace(" ", "&#32;")).striptags() if isinstance(page, Markup) else page
    assert json.dumps(json.loads(text)) == stored
