"""`logd log verify` and `dump` on a directory that a power loss has left with a journal."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from logd.storage.ledger import partition_label
from tests.compat.storage.golden_journal import CUT, WHOLE, lay_out
from tests.integration.cli.conftest import Shell

#: Each frame holds two entries.
FRAME_BYTES = 394


@pytest.fixture
def data(tmp_path: Path) -> Path:
    lay_out(tmp_path / "data")
    return tmp_path / "data"


def contents(folder: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def damage_frame(data: Path, number: int) -> Path:
    older = min(data.glob("journal/*"))
    damaged = bytearray(older.read_bytes())
    damaged[number * FRAME_BYTES + 100] ^= 1
    older.write_bytes(damaged)
    return older


def test_verify_counts_what_the_journal_restores_and_changes_nothing(
    shell: Shell, data: Path
) -> None:
    before = contents(data)
    done = shell.run("log", "verify", str(data), "-F", "json")
    report = json.loads(done.stdout)
    assert (done.returncode, report["ok"]) == (0, True)
    assert report["journal"] == {"frames": 4, "logs": 2, "size_bytes": 685, "problems": []}
    ends = [(each["end_offset"], each["durable_end_offset"]) for each in report["partitions"]]
    assert ends == [(4, 4), (8, 8)]
    assert b"the journal holds 685 bytes of 2 logs" in done.stderr
    assert contents(data) == before


def test_verify_of_one_partition_finds_the_journal(shell: Shell, data: Path) -> None:
    folder = data / "partitions" / partition_label(WHOLE)
    (log,) = json.loads(shell.out("log", "verify", str(folder), "-F", "json"))["partitions"]
    assert (log["batches"], log["end_offset"], log["problems"]) == (4, 8, [])
    assert "from the journal" in log["notes"][0]


@pytest.mark.parametrize(("number", "where"), [(1, "before byte 788"), (2, "at its end")])
def test_verify_names_a_damaged_frame_and_the_offsets_that_only_it_had(
    shell: Shell, data: Path, number: int, where: str
) -> None:
    older = damage_frame(data, number)
    done = shell.run("log", "verify", str(data), "-F", "json")
    report = json.loads(done.stdout)
    assert (done.returncode, report["ok"]) == (1, False)
    assert report["journal"]["problems"] == [
        f"journal/{older.name}: 1 frame {where} cannot be read"
    ]
    cut, whole = (each["problems"] for each in report["partitions"])
    assert cut == [] and f"offsets {2 * number} to {2 * number + 1}" in whole[0]


@pytest.mark.parametrize("flags", [(), ("--verify",)])
def test_dump_of_a_segment_has_the_batches_that_only_the_journal_has(shell, data, flags):
    (segment,) = (data / "partitions" / partition_label(WHOLE)).glob("*.log")
    segment.write_bytes(b"")
    batches = json.loads(shell.out("log", "dump", str(segment), *flags, "-F", "json"))
    assert [each["base_offset"] for each in batches] == [0, 2, 4, 6]
    segment.write_bytes(bytes(30))
    done = shell.run("log", "dump", str(segment), *flags, "-F", "json")
    assert (done.returncode, json.loads(done.stdout)[0]["kind"]) == (1, "damage")


def test_dump_shows_entries_floors_and_damage(shell: Shell, data: Path) -> None:
    entries = json.loads(shell.out("log", "dump", str(max(data.glob("journal/*"))), "-F", "json"))
    assert [(each["frame"], each["partition"], each["base_offset"]) for each in entries] == [
        (3, partition_label(CUT), 2),
        (3, partition_label(WHOLE), 6),
    ]
    assert json.loads(shell.out("log", "dump", str(data / "ledger"), "-F", "json")) == [
        {"kind": "floor", "position": 0, "partition": partition_label(CUT), "frame": 3}
    ]
    done = shell.run("log", "dump", str(damage_frame(data, 1)), "-F", "json")
    kinds = [each["kind"] for each in json.loads(done.stdout)]
    assert (done.returncode, kinds) == (1, ["entry", "entry", "damage", "entry", "entry"])
