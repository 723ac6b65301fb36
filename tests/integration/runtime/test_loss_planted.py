"""Every class of loss, planted: the scenario that is named after it fails.

When the source has changed and an anchor is gone, the test fails: move the bug to where its rule
lives now.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.planting import ROOT, first_failure, plant_in_copy

REPLICATION = "tests/integration/runtime/test_loss_classes.py"
ON_DISK = "tests/integration/runtime/test_loss_classes_on_disk.py"


@dataclass(frozen=True, slots=True)
class Bug:
    """A planted loss. `sees` selects its tests in the file `scenarios`, as pytest's `-k` does."""

    name: str
    sees: str
    scenarios: str
    file: str
    anchor: str
    planted: str


BUGS = (
    Bug(
        "a copy begins at its high watermark",
        "followers_do_not_cut_to_a",
        REPLICATION,
        "logd/runtime/replicas/replica_fetcher.py",
        "        done = self._driver.call(lambda: None, self.partition, sync=True)\n",
        "        limit = self.partition.high_watermark\n"
        "        done = self._driver.truncate(self.partition, limit)\n",
    ),
    Bug(
        "an epoch that the follower does not share fits",
        "logs_are_alike_after_fast_double",
        REPLICATION,
        "logd/replication/divergence.py",
        "    if epoch == last_epoch and offset <= min(end_offset, log_end):\n",
        "    if offset <= log_end:\n",
    ),
    Bug(
        "readers are not held against the leader epoch",
        "nobody_is_served_in_an_epoch",
        REPLICATION,
        "logd/runtime/records/partition.py",
        "        if leader_epoch in (-1, self.leader_epoch):\n",
        "        if leader_epoch >= -1:\n",
    ),
    Bug(
        "any replica in service may lead",
        "the_last_replica_standing or a_leader_with_other",
        REPLICATION,
        "logd/metadata/elections.py",
        "    holders = {*state.eligible} & in_service\n",
        "    holders = {*state.replicas} & in_service\n",
    ),
    Bug(
        "a proposal with a process of before is taken",
        "what_a_process_had_before_brings",
        REPLICATION,
        "logd/metadata/partitions.py",
        "    return node is not None and node.node_epoch == member.node_epoch\n",
        "    return node is not None\n",
    ),
    Bug(
        "the marker is written after an error",
        "after_a_failed_sync or nor_after_a_sync",
        ON_DISK,
        "logd/node/node.py",
        "        clean = in_order and self.failure is None\n",
        "        clean = True\n",
    ),
    Bug(
        "the window is shorter than what may be in flight",
        "a_full_window_that_is_sent",
        REPLICATION,
        "logd/storage/producers.py",
        "producer.window[-_KEPT_BYTES:] + batch",
        "batch",
    ),
    Bug(
        "a copy forgets producers",
        "a_full_window_that_is_sent",
        REPLICATION,
        "logd/storage/partition_log.py",
        "        self._store(batch, header, header.leader_epoch, append_ms, Appended)\n",
        "        bare = header._replace(producer_id=-1)\n"
        "        self._store(batch, bare, header.leader_epoch, append_ms, Appended)\n",
    ),
    Bug(
        "the latest offset is told at once",
        "a_new_leader_names_no or a_new_leader_finds_a",
        REPLICATION,
        "logd/runtime/records/partition.py",
        "(self._leader is None or not self._leader.serves_latest)",
        "self._leader is None",
    ),
    Bug(
        "the leader's own end is committed",
        "nothing_is_acknowledged_that_an_election",
        REPLICATION,
        "logd/replication/leader.py",
        "            if node_id != self._own_id:\n",
        "            if node_id == self._own_id:\n",
    ),
    Bug(
        "an answer does not wait for its sync",
        "all_lose_their_power_behind_an",
        ON_DISK,
        "logd/runtime/records/disk_operations.py",
        "        return self.target.sync_before_ack\n",
        "        return False\n",
    ),
    Bug(
        "a leader calls its own damage a loss",
        "a_flipped_bit_of_one_replica",
        ON_DISK,
        "logd/runtime/records/partition.py",
        "        return error if is_lost or len",
        "        return error if True or len",
    ),
    Bug(
        "what nobody knows is deleted",
        "what_the_metadata_does_not_know",
        ON_DISK,
        "logd/storage/data_dir.py",
        "            self.files.rename(path, target)\n",
        "            remove_tree(self.files, path)\n",
    ),
    Bug(
        "a shorter raft log is believed",
        "who_lost_its_raft or nor_does_a_founder or who_lost_its_logs",
        ON_DISK,
        "logd/runtime/quorum/raft_store.py",
        "                durable_end=ledger.ends.get(LOG_KEY),\n",
        "                durable_end=None,\n",
    ),
    Bug(
        "an index is restored without the state",
        "what_is_applied_and_how_far",
        ON_DISK,
        "logd/runtime/quorum/consensus_driver.py",
        "        self._machine.restore(index, snapshot.contents)\n",
        "        assert index and snapshot.contents\n",
    ),
    Bug(
        "retention goes by record times",
        "record_times_delete_nothing_early_and",
        ON_DISK,
        "logd/storage/retention.py",
        "if stamp_ms < 0 or not segment.first_append_ms - retention_ms <= stamp_ms <= append_ms:\n",
        "if stamp_ms < 0:\n",
    ),
    Bug(
        "a short write is taken for a whole one",
        "a_disk_that_is_full_in",
        ON_DISK,
        "logd/storage/writing.py",
        "            if written != size:\n",
        "            if written < 0:\n",
    ),
)


@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_the_anchor_is_there_once(bug: Bug) -> None:
    assert (ROOT / bug.file).read_text().count(bug.anchor) == 1
    for name in bug.sees.split(" or "):
        assert (ROOT / bug.scenarios).read_text().count(f"def test_{name}") == 1


@pytest.mark.proof
@pytest.mark.timeout(240)
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_its_scenario_sees_a_planted_loss(bug: Bug, tmp_path: Path) -> None:
    plant_in_copy(bug, bug.file, tmp_path)
    assert first_failure(tmp_path, (bug.scenarios, "-k", bug.sees, "--timeout=60"))
