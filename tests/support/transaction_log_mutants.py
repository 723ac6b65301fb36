"""Bugs to be planted into the transactions of a log; `storage_mutants` runs them."""

from __future__ import annotations

from tests.support.planting import Mutant

CASES = "tests/unit/storage/test_transactions.py"
MACHINE = "tests/unit/storage/test_transaction_machine.py"

TRANSACTION_LOG_MUTANTS = (
    Mutant(
        "an-uncommitted-marker-ends-a-transaction",
        "open_transactions",
        "if high_watermark > self.last_marker:",
        "if high_watermark >= self.last_marker:",
        MACHINE,
    ),
    Mutant(
        "markers-are-not-replayed-after-a-cut",
        "truncation",
        "elif is_marker(header) and",
        "elif not is_marker(header) and",
        MACHINE,
    ),
    Mutant(
        "a-clean-start-reads-no-aborts",
        "recovery",
        "last_marker >= bases[0] and",
        "last_marker < -1 and",
        MACHINE,
    ),
    Mutant(
        "a-search-skips-an-entry-too-many",
        "aborted",
        "while waiting and",
        "if waiting and",
        MACHINE,
    ),
    Mutant(
        "aborted-records-enter-the-map",
        "cleaner/rewrite",
        "if self._is_aborted(header):\n                    continue",
        "if False:\n                    continue",
        CASES,
    ),
    Mutant(
        "a-marker-goes-with-its-batches",
        "cleaner/rewrite",
        "if not is_needed and is_replicated and",
        "if is_replicated and",
        CASES,
    ),
    Mutant(
        "a-snapshot-outlives-its-markers",
        "snapshots",
        "forgotten_end > offset",
        "forgotten_end < 0",
        CASES,
    ),
)
