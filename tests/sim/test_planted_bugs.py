"""Bugs planted into a copy of the source: each must be found by a few seeds.

A bug is a piece of the source (the anchor) and what takes its place. When the source has changed
and an anchor is gone, the test fails: move the bug to where its rule lives now.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.samples import sampled
from tests.support.sim_planting import Bug, check_seen

BUGS = (
    Bug(
        "acknowledged before the sync",
        "logd/runtime/records/disk_rounds.py",
        "        points = written.points\n",
        "        points = written.points\n"
        "        for operation in self.operations:\n"
        "            if operation.is_append and operation.results:\n"
        "                operation.answer()\n",
        "power_loss",
        "ack-before-sync",
        "1:13",
    ),
    Bug(
        "only the last sequence of a producer is known",
        "logd/storage/producers.py",
        "        for batch in producer:\n",
        "        for batch in [producer.newest()]:\n",
        "reset,reset_before_ack",
        "duplicate:",
        "1:13",
    ),
    Bug(
        "the ledger is ignored",
        "logd/storage/log_lifecycle.py",
        "            durable_end=durable_end,\n",
        "            durable_end=None,\n",
        "kill",
        "rot: ",
    ),
    Bug(
        "producer state is not rebuilt",
        "logd/storage/recovery.py",
        "            self._producers.record(header, header.base_offset, self._context.opened_ms)\n",
        "            return\n",
        "kill,reset_before_ack,power_loss",
        "duplicate:",
    ),
    Bug(
        "the copied tail is not synced",
        "logd/storage/tail.py",
        "            target.sync()\n",
        "",
        "kill,power_loss,failed_sync",
        "lost-write:|dirty-tail-read:|ack-before-sync|damage in",
        "1:13",
    ),
    Bug(
        "a retry gets a new sequence",
        "client/logd_client/_core/producer/sequences.py",
        "        if batch.sequence >= 0:\n            return True\n",
        "",
        "reset,reset_before_ack",
        "duplicate:",
    ),
    Bug(
        "a failed sync is tried again",
        "logd/storage/sync.py",
        "handle.file.sync()\n",
        "try:\n"
        "                        handle.file.sync()\n"
        "                    except OSError:\n"
        "                        handle.file.sync()\n",
        "failed_sync",
        "ack-before-sync|ack-after-failure",
    ),
    Bug(
        "a trim is answered before it is durable",
        "logd/storage/checkpoint.py",
        "            file.sync()\n",
        "",
        "power_loss",
        "trim-undone:|start-offset-regress:|damage in",
    ),
    Bug(
        "the metadata log is not synced",
        "logd/runtime/quorum/raft_store.py",
        "            point.run()\n",
        "            point.done = True\n",
        "power_loss",
        "producer-id-reused|the metadata log in raft/log cannot be read",
        "4:15",
    ),
    Bug(
        "the name of a new segment is not synced",
        "logd/storage/sync.py",
        "if names:",
        "if False:",
        "power_loss",
        "ack-before-sync|lost-write:|damage in",
    ),
    Bug(
        "a frame of the journal is not synced",
        "logd/storage/journal.py",
        "into.file.sync()",
        "pass",
        "power_loss",
        "ack-before-sync|damage in",
    ),
    Bug(
        "a start does not replay the journal",
        "logd/runtime/records/journal_checkpoints.py",
        "list(replay.logs)",
        "[]",
        "power_loss",
        "lost-write:|damage in",
    ),
    Bug(
        "the cleaner forgets the newest value of a key",
        "logd/storage/cleaner/rewrite.py",
        "key is not None and get(key) <= at for",
        "key is not None and get(key) < at for",
        "kill",
        "compaction-lost",
    ),
    Bug(
        "the cleaner leaves old values behind a delete",
        "logd/storage/cleaner/rewrite.py",
        "key is not None and get(key) <= at for",
        "key is not None and (get(key) <= at or at % 2) for",
        "kill",
        "compaction-resurrected",
    ),
    Bug(
        "retention goes by the wall clock",
        "logd/runtime/replicas/reclaimer.py",
        "clear()\n        moment = self._steady.check()\n",
        "clear()\n        moment = Moment(self._clock.wall_ms())\n",
        "wall_jump",
        "retention-early",
    ),
    Bug(
        "a segment is as old as its first append",
        "logd/storage/retention.py",
        "    append_ms = segment.last_append_ms\n",
        "    append_ms = segment.first_append_ms\n",
        "kill",
        "retention-early",
        "1000002:1000014",
    ),
    Bug(
        "the active segment never ages",
        "logd/storage/retention.py",
        "(following is None and not segment.size)",
        "following is None",
        "kill",
        "retention-stuck",
    ),
)


@pytest.mark.parametrize("bug", sampled(BUGS, first=2), ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug: Bug, tmp_path: Path) -> None:
    check_seen(bug, tmp_path, "tests.sim.run", "0:12")
