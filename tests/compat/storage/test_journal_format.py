"""The journal of format 2: the same bytes are written, and a released one is replayed."""

from __future__ import annotations

import json
from pathlib import Path

from logd_wire import stamp

from logd.storage import DataDirectory, HandleCache, Ledger, RealFiles, Replay, open_partition
from tests.compat.storage import golden, golden_journal
from tests.unit.storage.kit import read_from


def test_the_same_bytes_are_written_today() -> None:
    released = json.loads(golden_journal.PATH.read_text())
    assert golden.contents(golden_journal.crashed_directory()) == released


def test_a_released_journal_is_replayed(tmp_path: Path) -> None:
    golden_journal.lay_out(tmp_path)
    files = RealFiles(tmp_path)
    directory = DataDirectory.open_or_create(
        files, node_id=5, cluster_id=golden.CLUSTER_ID, new_ids=lambda: bytes(16)
    )
    ledger = Ledger.open(files, "ledger")
    replay = Replay(files, ledger.floors)
    assert (replay.frames, replay.damage) == (4, [])
    replay.restore(replay.logs)
    replay.finish(directory, ledger)
    for key, numbers in golden_journal.BATCHES.items():
        log = open_partition(
            directory, ledger, key, golden_journal.CONFIG, now_ms=0, handles=HandleCache(files)
        )
        expected = [stamp(golden.make_batch(each), 2 * at, 2) for at, each in enumerate(numbers)]
        assert [stored.data for stored in read_from(log.view, 0)] == expected
        log.close(clean=False)
    ledger.close()
    directory.close(clean=False)
