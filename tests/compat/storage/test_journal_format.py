"""The journal of format 2: the same bytes are written, and a released one is replayed."""

from __future__ import annotations

import json
from pathlib import Path

from logd_wire import stamp

from logd.storage import DataDirectory, HandleCache, Ledger, RealFiles, Replay, open_partition
from logd.storage.journal_format import end_mark
from tests.compat.storage import golden, golden_journal
from tests.unit.storage.kit import read_from


def test_the_same_frames_are_written_today() -> None:
    """The first release of the format passes over end marks and witnesses."""
    released = json.loads(golden_journal.PATH.read_text())
    written = golden.contents(golden_journal.crashed_directory())
    for path in [each for each in released if each.startswith("journal/")]:
        assert written.pop(f"{path.removeprefix('journal/')}.expected") == ""
        frames, mark, rest = bytes.fromhex(written.pop(path)).partition(end_mark(b"a marker"))
        assert mark and not any(rest)
        assert frames.rstrip(b"\0") == bytes.fromhex(released.pop(path)).rstrip(b"\0")
    assert written == released


def test_a_released_journal_is_replayed(tmp_path: Path) -> None:
    golden_journal.lay_out(tmp_path)
    files = RealFiles(tmp_path)
    directory = DataDirectory.open_or_create(
        files, node_id=5, cluster_id=golden.CLUSTER_ID, new_ids=lambda: bytes(16)
    )
    ledger = Ledger.open(files, "ledger")
    replay = Replay(files, ledger.floors)
    assert (replay.frames, replay.is_complete) == (4, True)
    replay.restore(replay.logs)
    replay.finish(directory, ledger, 0)
    for key, numbers in golden_journal.BATCHES.items():
        log = open_partition(
            directory, ledger, key, golden_journal.CONFIG, now_ms=0, handles=HandleCache(files)
        )
        expected = [stamp(golden.make_batch(each), 2 * at, 2) for at, each in enumerate(numbers)]
        assert [stored.data for stored in read_from(log.view, 0)] == expected
        log.close(clean=False)
    ledger.close()
    directory.close(clean=False)
