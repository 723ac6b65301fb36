"""Text as Notepad, Excel and PowerShell save it, and what is not text."""

import gzip
import io

import pytest
from logd_wire.text import NotText, decoded, read_text, text_of

TEXT = "größe\t世界\n\n🍰 \x1b[0m\x01\x1f\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_joined_files_are_read_wherever_their_chunks_end(encoding, end):
    data = 2 * ("\ufeff" + TEXT.replace("\n", end)).encode(encoding)
    for step in (1, 3, len(data)):
        chunks = (data[at : at + step] for at in range(0, len(data), step))
        assert "".join(decoded(chunks)) == 2 * TEXT


@pytest.mark.parametrize("text", ["", "a", "a\ufeffb"])
def test_nothing_else_is_changed(text):
    assert text_of(text.encode()) == text


def test_a_short_line_does_not_wait_for_the_next():
    def typed():
        yield b"a\n"
        pytest.fail("it has read on")

    assert next(decoded(typed())) == "a\n"


@pytest.mark.parametrize(
    ("data", "said"),
    [
        ("a\r\ns3cretö".encode("cp1252"), "line 2 is not UTF-8"),
        ("a\ns3cretö".encode()[:-1], "line 2 is not UTF-8"),
        ("a\ns3cret".encode("utf-16")[:-1], "line 2 is not UTF-16"),
        ("a\ns3cret".encode("utf-16") + b"\0\xdcx\0", "line 2 is not UTF-16"),
        ("s3cret".encode("utf-16-le"), "without a byte-order mark"),
        (b"\x08\x00\x12\x06s3cret", "line 1 has control characters"),
        (b"\n\x06s3cret", "line 2 has control characters"),
        (b"a\n" * 5000 + b"\0", "line 5001 has control characters"),
        (gzip.compress(b"s3cret"), "compressed"),
    ],
    ids=range(9),
)
def test_anything_else_is_refused_with_its_line_and_without_its_content(data, said):
    for chunks in ([data], [data[:5], data[5:]]):
        with pytest.raises(NotText, match=said) as raised:
            list(decoded(chunks))
        assert "s3cret" not in str(raised.value)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_lines_are_counted_wherever_their_chunks_end(encoding, end):
    # In UTF-16, both bytes of this letter are those of LF.
    data = f"one\n\u0a0a{end}{end}four\n\0".encode(encoding)
    for step in range(1, len(data)):
        with pytest.raises(NotText, match="line 5 has"):
            list(decoded(data[at : at + step] for at in range(0, len(data), step)))


def test_a_file_has_a_limit():
    assert read_text(io.BytesIO(b"abc"), 3) == "abc"
    with pytest.raises(NotText, match="longer than 3 bytes"):
        read_text(io.BytesIO(b"abcd"), 3)
