"""Bugs to be planted into the journal: one of its tests must see each.

`python -m tests.support.journal_mutants [NAME ...]` says what sees each of them.
"""

from __future__ import annotations

import sys

from tests.support.planting import Mutant, Table

JOURNAL = "storage/journal"
JOURNALING = "storage/journaling"
REPLAY = "storage/replay"
CHECKPOINTS = "runtime/records/journal_checkpoints"
ROUNDS = "test_journal.py"
FAULTS = "test_journal_faults.py"
CRASHES = "test_journal_crashes.py"

MUTANTS = (
    Mutant("frame-not-synced", JOURNAL, "into.file.sync()", "pass", ROUNDS),
    Mutant("frames-share-a-sequence", JOURNAL, "self._journal.sequence += 1", "pass", ROUNDS),
    Mutant(
        "name-of-a-file-not-synced",
        JOURNAL,
        "create=True)\n        self._files.sync_dir(JOURNAL)",
        "create=True)",
        ROUNDS,
    ),
    Mutant("format-stays-1", JOURNAL, "self._directory.note_journal(True)", "pass", ROUNDS),
    Mutant("format-stays-2", JOURNAL, "directory.note_journal(False)", "pass", ROUNDS),
    Mutant(
        "format-1-before-the-removal-is-durable",
        JOURNAL,
        '    files.sync_dir("")\n    ledger.erase_floors()',
        "    ledger.erase_floors()",
        ROUNDS,
    ),
    Mutant("floors-survive-a-clean-stop", JOURNAL, "ledger.erase_floors()", "pass", ROUNDS),
    Mutant("floor-not-synced", JOURNAL, "self._ledger.sync()", "pass", ROUNDS),
    Mutant(
        "floor-before-the-segments-are-synced", JOURNAL, "each.logs[key].sync()", "pass", CRASHES
    ),
    Mutant(
        "floor-one-too-low", JOURNAL, "(key, self.sequence)", "(key, self.sequence - 1)", ROUNDS
    ),
    Mutant(
        "floor-forgets-the-sealed-file",
        JOURNAL,
        "(self._sealed, self._current) if each and",
        "(self._current,) if each and",
        CRASHES,
    ),
    Mutant(
        "floors-dropped-too-early",
        JOURNAL,
        "if current is None else current.name.first_sequence",
        "",
        CRASHES,
    ),
    Mutant("sequence-below-old-floors", JOURNAL, "max([0, *ledger.floors.values()])", "0", FAULTS),
    Mutant(
        "deletion-of-a-file-not-synced",
        JOURNAL,
        "name)))\n        self._files.sync_dir(JOURNAL)",
        "name)))",
        ROUNDS,
    ),
    Mutant(
        "sealed-file-forgotten",
        JOURNAL,
        "if self._sealed is None and self._c",
        "if self._c",
        ROUNDS,
    ),
    Mutant("journal-takes-the-reserve", JOURNAL, " <= free_bytes:", ":", FAULTS),
    Mutant(
        "checkpoint-syncs-nothing",
        JOURNALING,
        "self.log.sync.sync_files([handle], names=False)",
        "pass",
        ROUNDS,
    ),
    Mutant("closed-file-not-verified", JOURNALING, "not _is_intact(handle, span)", "False", ROUNDS),
    Mutant(
        "closed-file-verified-in-part",
        JOURNALING,
        "span.end_offset = segment.next_offset",
        "pass",
        ROUNDS,
    ),
    Mutant("floors-ignored", REPLAY, "frame.sequence < floors.get(key, 0)", "False", CRASHES),
    Mutant("floor-voids-its-own-frame", REPLAY, "sequence < floors", "sequence <= floors", ROUNDS),
    Mutant("replay-not-synced", REPLAY, "file.sync()", "pass", FAULTS),
    Mutant(
        "replay-believes-the-page-cache",
        REPLAY,
        "for run in runs:",
        "for run in [r for r in runs if file.pread(len(r.data), r.position) != r.data]:",
        FAULTS,
    ),
    Mutant(
        "replay-closes-gaps",
        REPLAY,
        "(run.segment_base, run.end) == (base, position)",
        "True",
        FAULTS,
    ),
    Mutant(
        "replay-needs-deleted-segments", REPLAY, "if self._files.exists(path):", "if path:", FAULTS
    ),
    Mutant("replay-leaves-the-ledger", REPLAY, "ledger.append(ends)", "pass", ROUNDS),
    Mutant(
        "replay-lowers-the-ledger", REPLAY, "log.end_offset > ends.get(key, 0)", "log.runs", ROUNDS
    ),
    Mutant(
        "damaged-end-of-a-file-not-seen", REPLAY, "end < following.first_sequence", "False", FAULTS
    ),
    Mutant(
        "frames-not-verified",
        "storage/journal_format",
        "== _SEAL.unpack_from(data, at)[1]",
        ">= 0",
        FAULTS,
    ),
    Mutant("replay-ends-at-damage", "storage/journal_format", "end = at + 1", "return", FAULTS),
    Mutant(
        "checkpoint-failure-ignored", CHECKPOINTS, "self._on_failure(error)", "del error", FAULTS
    ),
    Mutant("errors-of-threads-ignored", CHECKPOINTS, "raise outcome", "pass", ROUNDS),
    Mutant(
        "emptied-beside-a-frame",
        CHECKPOINTS,
        "await self._on_writer(lambda: self._journal.is_empty)",
        "self._journal.is_empty",
        ROUNDS,
    ),
    Mutant(
        "truncation-without-a-floor",
        "storage/partition_log",
        "self._sync_now()\n        self.journaling.leave()",
        "self._sync_now()",
        ROUNDS,
    ),
    Mutant(
        "copy-begins-inside-without-a-floor",
        "storage/partition_log",
        "base_offset))\n        self.journaling.leave()",
        "base_offset))",
        CRASHES,
    ),
    Mutant(
        "swap-without-a-floor",
        "storage/cleaner/control",
        "self._log.journaling.leave()",
        "pass",
        CRASHES,
    ),
    Mutant(
        "deletion-without-a-floor", "storage/log_lifecycle", "journal.void(key)", "pass", CRASHES
    ),
    Mutant(
        "journaled-behind-unsynced-bytes",
        "storage/partition_log",
        "if self.durable_end == self.written_end:",
        "if True:",
        CRASHES,
    ),
    Mutant(
        "journaled-before-the-name-is-synced",
        "storage/sync",
        "if self._names_synced == self._names_version:",
        "if True:",
        CRASHES,
    ),
    Mutant("second-sync-believed", "storage/sync", "self._sync_error = error", "del error", FAULTS),
    Mutant("rewrite-drops-floors", "storage/ledger", "self.ends | floors", "self.ends", CRASHES),
)

TABLE = Table("logd", MUTANTS, "tests/sim/journal")

if __name__ == "__main__":
    sys.exit(TABLE.main())
