"""What the files of storage format 2 looked like when they were released.

`python -m tests.compat.storage.golden_journal` writes `format_2.json` anew; see `golden` for when.
"""

from __future__ import annotations

import json
from pathlib import Path

from logd_wire import verify_batch

from logd.storage import DataDirectory, Files, Journal, Ledger, LogConfig, MemoryFiles, create_log
from tests.compat.storage.golden import CLUSTER_ID, DIRECTORY_ID, contents, make_batch

PATH = Path(__file__).with_name("format_2.json")
CUT, WHOLE = (bytes(range(16)), 3), (bytes(range(16)), 4)
CONFIG = LogConfig()
#: The numbers of the batches that each log holds.
BATCHES = {CUT: [0, 6], WHOLE: [0, 2, 4, 6]}


def crashed_directory() -> Files:
    """What a power loss leaves: four frames in two files, and a log that was truncated."""
    files = MemoryFiles()
    directory = DataDirectory.open_or_create(
        files, node_id=5, cluster_id=CLUSTER_ID, new_ids=lambda: DIRECTORY_ID
    )
    ledger = Ledger.open(files, "ledger")
    journal = Journal(directory, ledger, bytes_max=3_000, marker=b"a marker")
    logs = {key: create_log(files, directory.partition_path(key), CONFIG) for key in BATCHES}
    for number in BATCHES[WHOLE]:
        if number == BATCHES[CUT][1]:
            logs[CUT].truncate(2)
        batch, staged = make_batch(number), []
        for key, log in logs.items():
            log.stage()
            log.append(batch, verify_batch(batch), leader_epoch=2, now_ms=50_000)
            staged.append((key, log.journaling, log.journaling.sync.staged))
        journal.reserve(staged, files.free_bytes()).run()
        for log in logs.values():
            log.complete_staged()
    return files.synced()


def lay_out(root: Path) -> None:
    """Write the released files below `root`."""
    for path, data in json.loads(PATH.read_text()).items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_bytes(bytes.fromhex(data))


def main() -> None:
    PATH.write_text(json.dumps(contents(crashed_directory()), indent=1, sort_keys=True) + "\n")


if __name__ == "__main__":
    main()
