"""Node configuration, profiles and offset files, as editors and spreadsheets save them."""

from __future__ import annotations

from pathlib import Path

import pytest
from logd_client import TopicPartition

from logd.cli.exits import UsageProblem
from logd.cli.input.offset_files import parse_offsets, read_offsets
from logd.cli.input.profile_file import load_profiles
from tests.integration.cli.conftest import Shell

OFFSETS = {TopicPartition("orders", 1): 20}


@pytest.mark.parametrize(
    ("encoding", "end"), [("utf-8", "\r\n"), ("utf-16-le", "\r\n"), ("utf-16-be", "\r")]
)
def test_every_kind_of_file_is_decoded(
    shell: Shell, tmp_path: Path, encoding: str, end: str
) -> None:
    def saved(*lines: str) -> Path:
        path = tmp_path / "saved"
        path.write_bytes(("\ufeff" + end.join([*lines, "", ""])).encode(encoding))
        return path

    config = saved("[node]", 'data_dir = "/srv/größe"')
    assert "/srv/größe" in shell.out("serve", "--config", str(config), "--print-config").decode()
    profiles = load_profiles(saved("[profiles.a]", 'bootstrap = "b:1"'))
    assert profiles.profiles == {"a": {"bootstrap": "b:1"}}
    assert read_offsets(str(saved("orders 1 20"))) == OFFSETS


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"orders 1 20\r\n# gr\xf6\xdfe", "line 2 is not UTF-8 text"),
        ("orders 1 20".encode("utf-16-le"), "UTF-16 without a byte-order mark"),
        (b"PK\x03\x04", "it is binary"),
        (b"orders 1,020", "line 1: write"),
        (b"orders 1 1,020,000", "line 1: write"),
        (b"orders;1;1.020", "plain digits"),
        (b"orders,1,1,020", "line 1: write"),
        (b"orders|1|20", "blanks, tabs, commas or semicolons"),
        (b"orders,,1,20", "line 1: write"),
    ],
)
def test_what_is_ambiguous_is_refused(tmp_path: Path, data: bytes, said: str) -> None:
    (tmp_path / "f").write_bytes(data)
    with pytest.raises(UsageProblem, match=said):
        read_offsets(str(tmp_path / "f"))


@pytest.mark.parametrize(
    "lines",
    [
        ["TOPIC PARTITION OFFSET", "orders\t1\t20"],
        ["Topic;Offset;Note;Partition", "orders;20;a, b;1", ";;;"],
        ['"orders", "1", "20",'],
    ],
)
def test_offsets_may_have_a_header_and_other_separators(lines: list[str]) -> None:
    assert parse_offsets("\n".join(lines), "f") == OFFSETS
