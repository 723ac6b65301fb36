"""Bugs planted into what joins the machines of replication to logs and streams: each is seen.

Some by seeds of three nodes, under the faults that it takes, and all that a test of the runtime
sees by that test. When the source has changed and an anchor is gone, the test fails: move the bug
to where its rule lives now.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.samples import sampled
from tests.support.sim_planting import check_seen


@dataclass(frozen=True, slots=True)
class Bug:
    """`tests`: what must see it; or `faults`, the only ones, and `found_as`, what a seed complains
    of (a pattern)."""

    name: str
    file: str
    anchor: str
    planted: str
    tests: tuple[str, ...] = ()
    faults: str = ""
    found_as: str = ""
    seeds: str = ""


#: A batch that is never answered hangs its test.
#: What is said of replicas that lack what was acknowledged, or never agree.
FOUND_AS = "ack-not-on-all|lost|every replica is in sync|differ"
#: What is said when records are gone, others stand in their place or a reader is thrown back.
LOST = "lost-write|misplaced-write|divergent-replicas|nonmonotonic-poll"
PARTITION = "logd/runtime/records/partition.py"
REPLICA = "logd/runtime/records/replica.py"
REASSIGNMENT = "logd/metadata/reassignment.py"
ELECTIONS = "logd/metadata/elections.py"
SERVER = "logd/runtime/replicas/replica_server.py"
FEED = "logd/runtime/replicas/replica_feed.py"
FETCHER = "logd/runtime/replicas/replica_fetcher.py"
DISK_QUEUE = "logd/runtime/records/disk_queue.py"
DRIVER = "logd/runtime/records/disk_driver.py"
REWRITE = "logd/storage/cleaner/rewrite.py"
PARTITION_TESTS = ("tests/unit/runtime/test_partition.py",)
SESSION_TESTS = (
    "tests/unit/runtime/test_replica_session.py",
    "tests/unit/runtime/test_replica_service.py",
)
FRAME_TESTS = ("tests/unit/runtime/test_replica_frames.py",)
TICK_TESTS = ("tests/unit/runtime/test_ticks.py",)
DRIVER_TESTS = ("tests/unit/runtime/test_disk_driver.py",)
COPYING_TESTS = ("tests/unit/runtime/test_copied_logs.py",)
COMPACTED_TESTS = ("tests/integration/runtime/test_compacted_replicas.py",)
RETAINED_TESTS = ("tests/integration/runtime/test_retention_on_replicas.py",)
CLUSTER_TESTS = ("tests/integration/runtime/test_replication.py",)

_WRITTEN = "    def written(self) -> None:\n"
_WRITTEN_COUNTS = (
    f"{_WRITTEN}"
    "        end_offset = self.log.view.written_end_offset\n"
    "        self._tell_leader(OwnEnd(end_offset, self._context.monotonic_ms()))\n"
)
_BEGUN = "        began = self._on_writer(lambda: self._begin(leader_epoch))\n"
_BEGUN_BESIDE = (
    "        began = asyncio.get_running_loop().create_future()\n"
    "        began.set_result(self._begin(leader_epoch))\n"
)
_CHECKED = "            refusal = _check(position, partition)\n"
_COUNTS = "self._acknowledge(partition, position)\n"
_EARLY = "            self._feed_of(key, expected).early = position\n"
_COPIED_SYNC = "waits, size = target.sync_before_ack,"
_LOWERED = (
    "            self._ledger.append({target.key: low})\n"
    "            self._ledger.sync()\n"
    "            return target.log.truncate(offset)\n"
)
_ENOUGH_STAY = (
    "    if not target or not added <= {*state.isr}:\n"
    "        return state\n"
    "    isr = tuple(node for node in target if node in state.isr)\n"
    "    holders = {*state.isr, *state.eligible}\n"
    "    if holders.isdisjoint(target) and not {*state.replicas} <= {*target}:\n"
    "        return state\n"
    "    leaving = holders.difference(target)\n"
    "    if leaving and len(isr) < max(1, min(situation.min_isr, len(target))):\n"
)

BUGS = (
    Bug(
        "the leader's own end is what is written",
        REPLICA,
        _WRITTEN,
        _WRITTEN_COUNTS,
        PARTITION_TESTS,
    ),
    Bug(
        "a position counts before it is checked",
        SERVER,
        _CHECKED,
        f"            {_COUNTS}{_CHECKED}",
        SESSION_TESTS,
    ),
    Bug(
        "leadership begins beside the writer",
        REPLICA,
        _BEGUN,
        _BEGUN_BESIDE,
        PARTITION_TESTS,
    ),
    Bug(
        "leadership begins without its epoch",
        REPLICA,
        "        self.log.begin_epoch(leader_epoch)\n",
        "",
        PARTITION_TESTS,
    ),
    Bug(
        "a batch is answered in another leadership",
        PARTITION,
        "        if queued.leader_epoch != self.leader_epoch:\n",
        "        if not self.is_led_here:\n",
        PARTITION_TESTS,
    ),
    Bug(
        "what waits is not told that too few remain",
        REPLICA,
        "        if not leader.may_acknowledge:\n",
        "        if self._leader is None:\n",
        PARTITION_TESTS,
    ),
    Bug(
        "the end is named before it is known",
        PARTITION,
        "(self._leader is None or not self._leader.serves_latest)",
        "self._leader is None",
        PARTITION_TESTS,
    ),
    Bug(
        "a position is sent before its sync",
        DRIVER,
        _COPIED_SYNC,
        _COPIED_SYNC.replace("target.sync_before_ack", "False"),
        COPYING_TESTS,
    ),
    Bug(
        "a position is sent before its sync, in a cluster",
        DRIVER,
        _COPIED_SYNC,
        _COPIED_SYNC.replace("target.sync_before_ack", "False"),
        faults="power_loss,all_lose_power,slow_disk",
        found_as=FOUND_AS,
        seeds="1000000:1000010",
    ),
    Bug(
        "the ledger is lowered behind the cut",
        DRIVER,
        _LOWERED,
        "            end = target.log.truncate(offset)\n"
        "            self._ledger.append({target.key: low})\n"
        "            self._ledger.sync()\n"
        "            return end\n",
        COPYING_TESTS,
    ),
    Bug(
        "an epoch overtakes what is queued for its log",
        DISK_QUEUE,
        "call is not None and target not in touched",
        "call is not None",
        DRIVER_TESTS,
    ),
    Bug(
        "a batch overtakes the epoch that it is to belong to",
        DISK_QUEUE,
        "target is not None and self._apart.is_busy(target):",
        "target is None and touches_any:",
        DRIVER_TESTS,
    ),
    Bug(
        "a leadership is acknowledged to before it has begun",
        SERVER,
        _EARLY,
        f"{_EARLY}            {_COUNTS.replace('partition', 'expected')}",
        SESSION_TESTS,
    ),
    Bug(
        "followers hear of records behind the leader's sync",
        "logd/runtime/records/disk_rounds.py",
        "            target.written()\n",
        "            assert target\n",
        SESSION_TESTS,
    ),
    Bug(
        "a chunk is sent for a position that is old",
        "logd/runtime/replicas/replica_reads.py",
        "    if feed.asked is not read.asked:\n",
        "    if feed.asked is None:\n",
        SESSION_TESTS,
    ),
    Bug(
        "news outlive a leadership",
        FEED,
        "if self._told == told else",
        "if self._told[1:] == (told or ())[1:] else",
        SESSION_TESTS,
    ),
    Bug(
        "kept batches are sent for any position",
        FEED,
        "position.end_offset != self._kept_from or ",
        "",
        FRAME_TESTS,
    ),
    Bug(
        "an expected end fits whatever its epoch",
        FEED,
        "position.last_epoch == position.leader_epoch ==",
        "position.leader_epoch ==",
        SESSION_TESTS,
    ),
    Bug(
        "an expected end fits below the start",
        FEED,
        " >= self.partition.log.start_offset\n",
        "\n",
        SESSION_TESTS,
    ),
    Bug(
        "kept batches outlive a leadership",
        FEED,
        " or position.leader_epoch != self._leader_epoch:",
        " or self._leader_epoch < 0:",
        FRAME_TESTS,
    ),
    Bug(
        "a batch is kept behind a gap",
        FEED,
        "        if base_offset != self._kept_end:\n",
        "        if base_offset < self._kept_end:\n",
        FRAME_TESTS,
    ),
    Bug(
        "a stream keeps any amount",
        FEED,
        "            or feeds.kept_bytes + size > STREAM_KEPT_BYTES_MAX\n",
        "",
        FRAME_TESTS,
    ),
    Bug(
        "kept batches count as new as the last one",
        FEED,
        "            or not 0 <= time_ms - self._first_ms < KEPT_MS_MAX\n",
        "",
        FRAME_TESTS,
    ),
    Bug(
        "a partition that was idle is not ticked again",
        REPLICA,
        "            self.on_activity(self)\n",
        "            pass\n",
        TICK_TESTS,
    ),
    Bug(
        "a partition with a deadline counts as idle",
        REPLICA,
        "        return deadline_ms is not None\n",
        "        return False\n",
        TICK_TESTS,
    ),
    Bug(
        "a follower is gone although it has connected again",
        SERVER,
        "            earlier.close()\n",
        "            pass\n",
        SESSION_TESTS,
    ),
    Bug(
        "high watermarks are not read at the start",
        "logd/runtime/replicas/partitions.py",
        "        await self._high_watermarks.load()\n",
        "",
        CLUSTER_TESTS,
    ),
    Bug(
        "a damaged replica is not repaired",
        "logd/runtime/records/replica.py",
        "        self._context.repair(self)\n",
        "",
        CLUSTER_TESTS,
    ),
    Bug(
        "only the leader compacts",
        "logd/runtime/replicas/cleaner.py",
        "    def _is_eligible(self, partition: Partition) -> bool:\n"
        "        if not partition.config.is_cleaned:\n",
        "    def _is_eligible(self, partition: Partition) -> bool:\n"
        "        if not partition.config.is_cleaned or not partition.is_led_here:\n",
        COMPACTED_TESTS,
    ),
    Bug(
        "a delete is forgotten once it is committed",
        REPLICA,
        "        return max(min(end_offset, self.high_watermark), self.view.start_offset)\n",
        "        return max(self.high_watermark, end_offset)\n",
        COMPACTED_TESTS,
    ),
    Bug(
        "followers are not told what every replica has",
        FETCHER,
        "            self.partition.learn_replicated_end(chunk.replicated_end)\n",
        "            assert chunk.replicated_end >= 0\n",
        COMPACTED_TESTS,
    ),
    Bug(
        "followers are not told what was forgotten",
        FEED,
        "            self.partition.forgotten_end,\n",
        "            0,\n",
        COMPACTED_TESTS,
    ),
    Bug(
        "what a leader has forgotten counts for nothing",
        "logd/replication/follower.py",
        "        return self._end_offset < forgotten_end != self._forgotten_end\n",
        "        return False\n",
        faults="older_disk",
        found_as="compaction-(resurrected|differs)",
        seeds="5:6",
    ),
    Bug(
        "a delete goes before its time",
        REWRITE,
        "        return plan.now_ms >= max(header.base_timestamp, plan.horizon_floor_ms)\n",
        "        return plan.now_ms >= plan.horizon_floor_ms\n",
        faults="kill",
        found_as="compaction-early",
        seeds="1000016:1000027",
    ),
    Bug(
        "a delete never goes",
        REWRITE,
        "                keeps = not may_drop_tombstones or",
        "                keeps = may_drop_tombstones or True or",
        faults="kill",
        found_as="compaction-stuck",
        seeds="1000000:1000010",
    ),
    Bug(
        "a copy loses the newest value of a key",
        REWRITE,
        "key is not None and get(key) <= at for",
        "key is not None and get(key) < at for",
        faults="kill",
        found_as="compaction-lost",
        seeds="1000000:1000010",
    ),
    Bug(
        "offsets committed last are compacted away",
        REWRITE,
        "key is not None and get(key) <= at for",
        "key is not None and get(key) < at for",
        ("tests/integration/runtime/test_group_compaction.py",),
    ),
    Bug(
        "a copy is not compacted now",
        "logd/node/log_maintenance.py",
        "                copy = self._partitions.copy_of(key, self._metadata.image)\n",
        "                copy = self._find(key, -1)\n",
        COMPACTED_TESTS,
    ),
    Bug(
        "followers do not trim as their leader does",
        FETCHER,
        "trimmed = self._driver.call(lambda: partition.log.trim(offset), partition)\n",
        "trimmed = self._driver.call(lambda: None, partition)\n",
        RETAINED_TESTS,
    ),
    Bug(
        "a trim is answered by the leader alone",
        "logd/runtime/replicas/trimming.py",
        "        while partition.trimmed_end < offset:\n",
        "        while partition.view.start_offset < offset:\n",
        ("tests/integration/runtime/test_trimming.py",),
    ),
    Bug(
        "followers delete by themselves",
        REPLICA,
        "        return self.high_watermark if self.is_led_here else self.view.start_offset\n",
        "        return self.high_watermark\n",
        ("tests/integration/runtime/test_cleaning_in_clusters.py",),
    ),
    Bug(
        "a copy must begin where a batch does",
        "logd/storage/copying.py",
        "header.base_offset < end and not header.records_count and",
        "header.base_offset < 0 and",
        ("tests/unit/storage/test_copying.py",),
    ),
    Bug(
        "replicas go before those that come have caught up",
        REASSIGNMENT,
        _ENOUGH_STAY,
        _ENOUGH_STAY.replace("not added <= {*state.isr}", "len(added) > len(target)").replace(
            "max(1, min(situation.min_isr, len(target)))", "1"
        ),
        faults="reassign,transfer",
        found_as="moved-away-early",
        seeds="1000000:1000010",
    ),
    Bug(
        "a drained node goes while too few of those that stay are in sync",
        REASSIGNMENT,
        _ENOUGH_STAY,
        _ENOUGH_STAY.replace("max(1, min(situation.min_isr, len(target)))", "1"),
        faults="drain,kill",
        found_as="moved-away-early",
        seeds="1000000:1000010",
    ),
    Bug(
        "a damaged copy is eligible still",
        ELECTIONS,
        "        eligible=_others(state.eligible, node_id),\n",
        "        eligible=state.eligible,\n",
        ("tests/unit/metadata/test_damage.py",),
    ),
    Bug(
        "range repair is turned off",
        "logd/runtime/repair/repairs.py",
        "                left = await repair.run()\n",
        "                left = frozenset()\n",
        faults="bit_rot",
        found_as="flipped bits are repaired|producers end|every replica is in sync",
        seeds="1000000:1000002",
    ),
)


@pytest.mark.timeout(180)
@pytest.mark.parametrize("bug", sampled(BUGS, first=2), ids=lambda bug: bug.name)
def test_a_planted_bug_is_seen(bug: Bug, tmp_path: Path) -> None:
    check_seen(bug, tmp_path, "tests.sim.replicas.run", "0:6", timeout_s=150, hang_s=15)
