"""Names, values and commands stay what they are in URLs, pages and shells."""

from __future__ import annotations

import subprocess

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from logd_client._securing import security_of
from markupsafe import escape

from logd.console import formats, paths
from logd.console.values import SHOWN_BYTES_MAX, shown
from logd.reports.commands import command
from tests.support.console import HOSTILE, assert_inert, text_of


@given(st.lists(st.text() | st.text("~./%2e"), max_size=3), st.sampled_from(["", "/a b/c"]))
@example([".", "..", "", "~", "~."], "")
def test_any_name_survives_a_url(names, prefix):
    url = paths.build(prefix, ["groups", *names], {})
    assert not {"", ".", ".."} & set(url.split("/")[1:])
    assert paths.split({"raw_path": url.encode()}, prefix) == ["groups", *names]


@pytest.mark.parametrize("path", ["/proxy/logd/topics/logd", "/logd/topics/logd", "/topics/logd"])
def test_a_proxy_may_have_removed_the_prefix(path):
    assert paths.split({"path": path}, "/proxy/logd") == ["topics", "logd"]


def test_a_shell_reads_a_command_as_its_words():
    words = [b"", b"a b", b"it's", b"$HOME `x` !! \\n *", b"\xff\x1b[0m\n'\\!a", "\u202eé".encode()]
    line = command(*words, None)
    assert line.isprintable()
    script = 'logd() { printf "%s\\0" "$@"; }; ' + line
    assert subprocess.check_output(["bash", "-c", script]).split(b"\0")[:-1] == words


@given(st.binary() | st.text() | st.dictionaries(st.text(), st.text()))
@example({HOSTILE: [HOSTILE, "\ud800"]})
@example(HOSTILE.encode() + b"\xff")
@example(b"[" * 5_000 + b"]" * 5_000)
@example(b"[" * 200 + b"1," * 5_000 + b"1" + b"]" * 200)
@example(b'["' + b"<" * 2**20 + b'"]')
def test_any_value_is_inert_and_bounded(value):
    it = shown(value)
    html = str(escape(it.line) + escape(it.full))
    assert_inert(html)
    assert len(html.encode()) < 6 * SHOWN_BYTES_MAX


def test_values_are_shown_as_what_they_hold():
    assert text_of(str(shown(b'{"a":[1.10,"<b>"]}').line)) == '{"a": [1.10, "<b>"]}'
    assert shown(b"\x00\xff\x10A").full.split() == ["0000", "00", "ff", "10", "41", "...A"]
    assert shown(b"caf\xc3\xa9 au lait \xff\x1b").line == r"café au lait \xff\x1b"
    assert shown(b"x" * 20_000).clipped_size == 20_000


def test_durations_have_two_units_at_most():
    given_ms = [0, 250, 4_240, 59_700, 200_000, 3_600_000, 90_061_000]
    words = ["0 s", "250 ms", "4.2 s", "1 min", "3 min 20 s", "1 h", "1 d 1 h"]
    assert list(map(formats.duration, given_ms)) == words


@pytest.mark.parametrize("protocol", [{}, {"LOGD_SECURITY_PROTOCOL": "sasl_ssl"}])
def test_a_client_for_others_inherits_tls_but_no_credentials(protocol):
    # The certificate does not exist, so using it would raise.
    variables = {"LOGD_SASL_USERNAME": "a", "LOGD_SASL_PASSWORD": "b", "LOGD_SSL_CERTFILE": "c"}
    found = security_of({"inherit_credentials": False}, variables | protocol)
    assert found.login is None and found.tls is not None
