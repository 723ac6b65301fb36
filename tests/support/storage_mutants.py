"""Bugs to be planted into storage: one of its tests must see each.

`python -m tests.support.storage_mutants [NAME ...]` says what sees each of them.
"""

from __future__ import annotations

import sys

from tests.support.copying_mutants import COPYING_MUTANTS
from tests.support.planting import Mutant, Table
from tests.support.transaction_log_mutants import TRANSACTION_LOG_MUTANTS

MUTANTS = (
    Mutant(
        "no-directory-sync-after-create",
        "sync",
        "if names:",
        "if not names:",
    ),
    Mutant(
        "ledger-ignored",
        "recovery",
        "ledger_end = max(start, durable_end or 0)",
        "ledger_end = start",
    ),
    Mutant(
        "cut-at-first-bad-crc-below-ledger",
        "recovery",
        "            resync=True,",
        "            resync=False,",
    ),
    Mutant(
        "index-off-by-one",
        "segment",
        "index = bisect_right(self.relative, relative) - 1\n        return (self.relative",
        "index = bisect_right(self.relative, relative + 1) - 1\n        return (self.relative",
    ),
    Mutant(
        "dedup-by-last-sequence-only",
        "producers",
        "batch.first_sequence == first and batch.last_sequence == last",
        "batch.last_sequence == last",
    ),
    Mutant(
        "producer-state-not-rebuilt",
        "recovery",
        "            header.producer_id >= 0\n",
        "            header.producer_id >= 1 << 60\n",
    ),
    Mutant(
        "sync-point-publishes-written-end",
        "partition_log",
        "            self.durable_end = point.end_offset\n",
        "            self.durable_end = self.written_end\n",
    ),
    Mutant(
        "trim-not-durable",
        "checkpoint",
        "            file.sync()\n",
        "            file.size()\n",
    ),
    Mutant(
        "tail-copy-not-synced",
        "tail",
        "            target.sync()\n",
        "            target.size()\n",
    ),
    Mutant(
        "full-disk-not-cut-back",
        "writing",
        "            handle.file.truncate(position)",
        "            handle.file.size()",
    ),
    Mutant(
        "producer-remembered-before-the-write",
        "partition_log",
        "        append_ms = max(now_ms, segment.last_append_ms)\n",
        "        append_ms = max(now_ms, segment.last_append_ms)\n"
        "        if header.producer_id >= 0 and header.base_sequence >= 0:\n"
        "            self._producers.record(header, base_offset, append_ms)\n",
    ),
    Mutant(
        "epoch-not-checked-on-read",
        "segment_reader",
        "            or leader_epoch != epoch\n",
        "",
    ),
    Mutant(
        "base-offset-not-checked-on-read",
        "segment_reader",
        "            base != expected\n            or magic",
        "            magic",
    ),
    Mutant(
        "only-the-newest-file-is-synced",
        "sync",
        "handles = list(self.dirty.values())",
        "handles = list(self.dirty.values())[-1:]",
    ),
    Mutant(
        "clean-stop-removed-without-sync",
        "data_dir",
        '    files.unlink(_CLEAN_STOP)\n    files.sync_dir("")\n',
        "    files.unlink(_CLEAN_STOP)\n",
    ),
    Mutant(
        "retention-passes-the-high-watermark",
        "retention",
        "        if next_offset > bounds.limit_offset or",
        "        if segment.base_offset > bounds.limit_offset or",
    ),
    Mutant(
        "retention-a-millisecond-early",
        "retention",
        'return "retention.ms" if moment.now_ms - born_ms > config.retention_ms',
        'return "retention.ms" if moment.now_ms - born_ms >= config.retention_ms',
    ),
    Mutant(
        "writing-goes-on-after-a-failed-sync",
        "sync",
        "        except BaseException as error:\n            self.failed = True\n",
        "        except BaseException as error:\n",
    ),
    Mutant(
        "digest-not-checked",
        "log_context",
        "    if sealed_crc in (None, segment.header_crc):",
        "    if sealed_crc is None or sealed_crc >= 0:",
    ),
    Mutant(
        "ledger-lines-not-verified",
        "ledger",
        "    return len(line) == _LINE_BYTES and crc32c(line[:-4]) == ",
        "    return len(line) == _LINE_BYTES or crc32c(line[:-4]) == ",
    ),
    Mutant(
        "epochs-written-in-place",
        "epochs",
        "    write_atomic(files, join(directory, FILE_NAME), data)",
        "    write_plain(files, join(directory, FILE_NAME), data)",
        also=(
            "import Files, join, read_all, write_atomic",
            "import Files, join, read_all, write_plain",
        ),
    ),
    Mutant(
        "epochs-from-behind-the-end-kept",
        "recovery",
        "epochs = self._context.epochs.cut_behind(end)",
        "epochs = self._context.epochs",
    ),
    Mutant(
        "snapshots-from-behind-the-end-kept",
        "truncation",
        "    dropped = [offset for offset in snapshots if offset > end_offset]",
        "    dropped = [offset for offset in snapshots if offset > end_offset + 10**9]",
    ),
    Mutant(
        "snapshot-not-synced-before-a-deletion",
        "snapshots",
        "            write_atomic(context.files, path,",
        "            write_sidecar(context.files, path,",
        "tests/unit/storage/test_deleted_producers.py",
    ),
    Mutant(
        "snapshot-of-the-first-segment-pruned",
        "snapshots",
        "            if offset != first_base:",
        "            if offset >= 0:",
        "tests/unit/storage/test_deleted_producers.py",
    ),
    Mutant(
        "durable-snapshot-written-in-place",
        "snapshots",
        "        if end_offset != first_base or",
        "        if end_offset >= 0 or",
        "tests/unit/storage/test_deleted_producers.py",
    ),
    Mutant(
        "search-takes-any-valid-batch",
        "walk",
        "self._may_follow(found) and self._is_followed(found)",
        "self._may_follow(found)",
    ),
    Mutant(
        "cleaner-drops-the-last-value",
        "cleaner/rewrite",
        "key is None or get(key) > offset:",
        "key is None or get(key) >= offset:",
    ),
    Mutant(
        "cleaner-keeps-every-value",
        "cleaner/rewrite",
        "key is None or get(key) > offset:",
        "key is None or get(key) > offset + 10**9:",
    ),
    Mutant(
        "tombstone-goes-before-its-horizon",
        "cleaner/rewrite",
        "        return plan.now_ms >= max(header.base_timestamp, plan.horizon_floor_ms)",
        "        return plan.now_ms >= plan.horizon_floor_ms",
    ),
    Mutant(
        "tombstone-goes-with-its-first-pass",
        "cleaner/rewrite",
        "if not header.has_delete_horizon or plan.tombstones_braked:\n            return False",
        "if not header.has_delete_horizon:\n            return True",
    ),
    Mutant(
        "tombstone-goes-while-the-clock-is-braked",
        "cleaner/rewrite",
        "not header.has_delete_horizon or plan.tombstones_braked",
        "not header.has_delete_horizon",
    ),
    Mutant(
        "tombstone-goes-before-all-replicas-have-it",
        "cleaner/rewrite",
        "not may_drop_tombstones or offset >= plan.tombstones_kept_from",
        "not may_drop_tombstones",
    ),
    Mutant(
        "tombstone-never-goes",
        "cleaner/rewrite",
        "keeps = not may_drop_tombstones or",
        "keeps = True or",
    ),
    Mutant(
        "horizon-begins-anew-with-each-pass",
        "cleaner/rewrite",
        "if not kept.has_tombstone or header.has_delete_horizon:",
        "if not kept.has_tombstone:",
    ),
    Mutant(
        "offsets-shifted",
        "cleaner/output",
        "        self._fill_up_to(header.base_offset, append_ms)\n",
        "        batch = stamp(batch, self._segment.next_offset, header.leader_epoch)\n"
        "        header = read_header(batch)\n",
        also=(
            "import BatchHeader, empty_batch, read_header",
            "import BatchHeader, empty_batch, read_header, stamp",
        ),
    ),
    Mutant(
        "gap-crosses-a-leader-epoch",
        "cleaner/output",
        "            until = min(until, change)\n",
        "            until += 0\n",
    ),
    Mutant(
        "last-sequence-of-a-producer-lost",
        "cleaner/rewrite",
        "if not survivors and not self._is_in_a_window(header.base_offset):",
        "if not survivors:",
    ),
    Mutant(
        "only-the-newest-batch-of-a-window-kept",
        "producers",
        "in producer\n            if batch.base_offset < end_offset",
        "in [producer.newest()]\n            if batch.base_offset < end_offset",
    ),
    Mutant(
        "cleaned-file-not-synced",
        "cleaner/output",
        "        self._file.sync()\n",
        "        self._file.size()\n",
    ),
    Mutant(
        "swap-not-synced-before-the-sources-go",
        "cleaner/swap",
        "    files.sync_dir(directory)\n    tag =",
        "    tag =",
    ),
    Mutant(
        "sources-removed-without-a-sync",
        "deletion",
        "        if segments:\n            files.sync_dir",
        "        if not segments:\n            files.sync_dir",
    ),
    Mutant(
        "swap-not-finished-by-a-start",
        "recovery",
        "        if not layout.swaps:\n            return layout, []\n",
        "        if not layout.segments or layout.segments:\n            return layout, []\n",
    ),
    Mutant(
        "start-forgets-the-sources-of-a-swap",
        "cleaner/swap",
        "            if base <= other < next_offset:",
        "            if base == other < next_offset:",
    ),
    Mutant(
        "cleaner-passes-the-high-watermark",
        "cleaner/plan",
        "        if segment.next_offset > limit_offset:",
        "        if segment.base_offset > limit_offset:",
    ),
    Mutant(
        "lag-counts-for-nothing",
        "cleaner/plan",
        "if config.min_compaction_lag_ms and moment.now_ms < old_enough_ms:",
        "if config.min_compaction_lag_ms < 0 and moment.now_ms < old_enough_ms:",
    ),
    Mutant(
        "the-mark-moves-though-the-map-was-full",
        "cleaner/control",
        "first_dirty=result.mapped_end,",
        "first_dirty=self._log.cleaning_inputs().segments[-1].base_offset,",
    ),
    Mutant(
        "deletes-are-forgotten-without-a-note",
        "cleaner/control",
        "        if not self._notes_forgotten(result.forgotten_end):\n            return False\n",
        "",
    ),
    Mutant(
        "a-cut-behind-the-last-swap-is-not-seen",
        "cleaner/control",
        "        if result.generation != self._log.cleaning_inputs().generation:\n",
        "        if result.generation < 0:\n",
    ),
    Mutant(
        "records-above-the-full-map-dropped",
        "cleaner/rewrite",
        "            if offset >= mapped_end:\n                keeps = True\n",
        "            if offset >= mapped_end:\n                keeps = False\n",
    ),
    Mutant(
        "a-pass-survives-a-truncation",
        "cleaner/control",
        "            result.generation != inputs.generation\n            or [one",
        "            [one",
    ),
    Mutant(
        "the-mark-survives-a-truncation",
        "partition_log",
        "self._sync.guarded(lambda: self.cleaning.lower(active_base(self._segments.all, offset)))",
        "pass",
    ),
    Mutant(
        "what-is-written-to-again-stays-clean",
        "partition_log",
        "active_base(self._segments.all, offset)",
        "offset",
    ),
    Mutant(
        "old-files-share-a-name",
        "deletion",
        'suffix = f"{LOG_SUFFIX}.{tag}{DELETED_SUFFIX}" if tag else',
        'suffix = f"{LOG_SUFFIX}{DELETED_SUFFIX}" if tag else',
    ),
    Mutant(
        "damage-is-cleaned-over",
        "cleaner/rewrite",
        '                    raise CleaningError(f"it is damaged: {item}")',
        "                    continue",
    ),
    Mutant(
        "retention-by-the-wall-clock-alone",
        "clock_guard",
        "        return steady + boot_ms - since\n",
        "        return self._wall_ms\n",
    ),
    Mutant(
        "retention-does-not-heed-the-brake",
        "retention",
        "    if config.retention_ms < 0 or moment.brake:\n        return None",
        "    if config.retention_ms < 0:\n        return None",
    ),
    Mutant(
        "old-stamps-are-believed",
        "retention",
        "not segment.first_append_ms - retention_ms <= stamp_ms <= append_ms",
        "not stamp_ms <= append_ms",
    ),
    Mutant(
        "nothing-is-younger-for-a-clock-set-anew",
        "retention",
        "    return max(stamp_ms, moment.trusted_since_ms)\n",
        "    return stamp_ms\n",
    ),
    Mutant(
        "small-steps-of-the-clock-make-old",
        "clock_guard",
        "self._wall_ms) - self._led_ms\n",
        "self._wall_ms)\n",
    ),
    Mutant(
        "a-clock-is-believed-at-once-after-a-boot",
        "clock_guard",
        "if not saved.braked and 0 <= ahead_ms <= DOWN_MS_MAX:",
        "if not saved.braked:",
    ),
    Mutant(
        "retention-by-number-one-too-many",
        "retention",
        "    if 0 <= config.retention_records <= behind:",
        "    if 0 <= config.retention_records <= behind + 1:",
    ),
    Mutant(
        "retention-passes-a-live-job",
        "retention",
        "if next_offset > bounds.needed_from:",
        "if False:",
        "tests/unit/storage/test_queue_cleaning.py",
    ),
    Mutant(
        "an-unread-checkpoint-needs-nothing",
        "pinned_offsets",
        "= (0,)",
        "= (1 << 62,)",
        "tests/unit/storage/test_queue_cleaning.py",
    ),
    Mutant(
        "young-jobs-are-cleaned",
        "cleaner/queue_plan",
        "[: len(expired(self._context, segments, config, bounds, moment))]",
        "",
        "tests/unit/storage/test_queue_cleaning.py",
    ),
    Mutant(
        "a-queue-is-cleaned-again-and-again",
        "cleaner/control",
        "self._queue.finish(result, self._log.cleaning_inputs().segments)",
        "pass",
        "tests/unit/storage/test_queue_cleaning.py",
    ),
    Mutant(
        "a-cleaned-queue-forgets-its-producers",
        "cleaner/rewrite",
        "not is_needed and not self._is_in_a_window(header.base_offset)",
        "not is_needed",
        "tests/unit/storage/test_queue_cleaning.py",
    ),
    Mutant(
        "segments-merge-across-a-needed-one",
        "cleaner/rewrite",
        " or source.base_offset > group[-1].next_offset",
        "",
        "tests/unit/storage/test_queue_cleaning.py",
    ),
    Mutant(
        "small-segments-of-a-queue-pile-up",
        "cleaner/queue_plan",
        " or each.size <= small_bytes",
        "",
        "tests/unit/storage/test_queue_cleaning.py",
    ),
    *COPYING_MUTANTS,
    *TRANSACTION_LOG_MUTANTS,
)

TABLE = Table("logd/storage", MUTANTS, "tests/unit/storage")

if __name__ == "__main__":
    sys.exit(TABLE.main())
