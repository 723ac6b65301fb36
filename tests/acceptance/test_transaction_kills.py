"""A group copies a topic with `consumer.run(producer=)` on three nodes, while all of them die.

Each round kills 24 copiers and one node, and freezes two copiers. A frozen copier is replaced like
a dead one, and later goes on where it stood: its batch, offsets or commit come late. The source is
full from the start, and each copier meets its fault after a number of records, so no fault hits an
idle one. COPY_RECORDS, COPY_KILLS and COPY_LATE_S in the environment shorten the run.
"""

from __future__ import annotations

import contextlib
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise

import pytest
from logd_client import Consumer, Producer, TopicPartition

from tests.acceptance.copiers import (
    COPIERS,
    GROUP,
    SOURCE,
    SOURCE_PARTITIONS,
    STEPS,
    TARGET,
    TARGET_PARTITIONS,
    TRANSACTION_TIMEOUT_MS,
    Fate,
)
from tests.support.nodes import ROOT, STOP_S, environment
from tests.support.quorum import PATIENCE_S, RealCluster, wait_for

pytestmark = pytest.mark.acceptance

RECORDS = int(os.environ.get("COPY_RECORDS", "1000000"))
KILLS = int(os.environ.get("COPY_KILLS", "1000"))
LATE_S = float(os.environ.get("COPY_LATE_S", "60"))
#: Copiers, in a round.
KILLED, FROZEN = 24, 2
ROUNDS = KILLS // (KILLED + 1)
TARGETS = [TopicPartition(TARGET, number) for number in range(TARGET_PARTITIONS)]


def judge(numbers, records):
    """How many are doubled, missing, and ahead of an earlier one on the same two partitions."""
    lanes = defaultdict(list)
    for number in numbers:
        lanes[number % (SOURCE_PARTITIONS * TARGET_PARTITIONS)].append(number)
    seen = set(numbers)
    disordered = sum(a > b for lane in lanes.values() for a, b in pairwise(lane))
    return len(numbers) - len(seen), len(seen.symmetric_difference(range(records))), disordered


def test_doubled_missing_and_disordered_records_are_counted():
    assert judge([*range(70)], 70) == (0, 0, 0)
    assert judge([60, *range(60), 59, 59], 64) == (2, 3, 1)


def fates_of(rng, turn):
    """A copier gets through its share of the records, less the transaction that it is in."""
    share = 0.75 * RECORDS / ROUNDS / (KILLED + FROZEN)

    def fate(step, **fields):
        return Fate(rng.randint(1, int(2 * share)), step, **fields)

    fates = [
        fate(
            rng.choice(STEPS),
            after_s=rng.choice([0, rng.uniform(0, 0.02)]),
            is_fenced=rng.random() < 0.95,
        )
        for _ in range(KILLED)
    ]
    for step in ("commit", rng.choice(STEPS)):
        # Many thaw before their timeout, when the commit may still count.
        late_s = LATE_S if turn % 10 == 0 else 0.1 + (LATE_S - 0.1) * rng.random() ** 4
        fates.append(fate(step, late_s=late_s, is_fenced=rng.random() < 0.5))
    return rng.sample(fates, len(fates))


class Trial:
    """The faults, and the journal of the copiers."""

    def __init__(self, cluster, admin, parent):
        self.cluster, self.admin, self.parent = cluster, admin, parent
        self.rng = random.Random(1)
        self.nodes_killed_in_a_transaction = 0

    def events(self):
        events = Counter((self.cluster.folder / "copiers.journal").read_text().splitlines())
        assert not events["failed"], (self.cluster.folder / "copiers.log").read_text()[-4_000:]
        return events

    def start(self, fates):
        self.parent.stdin.write("".join(f"{json.dumps(fate)}\n" for fate in fates).encode())

    def wait_for_events(self, kind, count, timeout_s=PATIENCE_S):
        wait_for(f"{count} copiers are {kind}", lambda: self.events()[kind] >= count, timeout_s)

    def round(self, turn):
        self.start(fates_of(self.rng, turn))
        self.wait_for_events("killed", turn * KILLED + self.rng.randint(1, KILLED // 2))
        victims = [self.admin.describe_group(GROUP).coordinator, *self.cluster.nodes]
        coordinators = [each.coordinator for each in self.admin.list_transactions(only_open=True)]
        self.nodes_killed_in_a_transaction += bool(coordinators)
        node = self.cluster.nodes[self.rng.choice(victims + coordinators)]
        assert node.alive, node.log_tail()
        node.kill()
        node.start()
        wait_for("all replicas are in sync", self.is_in_sync)

    def is_in_sync(self):
        time.sleep(0.1)  # Spares the nodes.
        topics = self.admin.list_topics(include_internal=True)
        return all(len(each.isr) == 3 for topic in topics for each in topic.partitions)

    def committed(self):
        return sum(self.admin.group_offsets(GROUP).values())

    def drain(self):
        """Returns how many records were copied before the last kill."""
        self.wait_for_events("killed", ROUNDS * KILLED)
        self.wait_for_events("frozen", ROUNDS * FROZEN)
        under_faults = self.committed()
        self.start([Fate(0)] * COPIERS)
        self.wait_for_events("thawed", ROUNDS * FROZEN, LATE_S + PATIENCE_S)
        wait_for(
            "the group has committed everything",
            lambda: self.events() and self.committed() == RECORDS,
            5 * PATIENCE_S,
        )
        return under_faults

    def stop(self):
        self.parent.stdin.close()
        assert self.parent.wait(STOP_S) == 0
        wait_for(
            "no transaction is open",
            lambda: not self.admin.list_transactions(only_open=True),
            TRANSACTION_TIMEOUT_MS / 1_000 + 10,
        )


@contextlib.contextmanager
def copying(cluster):
    command = [sys.executable, "-m", "tests.acceptance.copiers", cluster.bootstrap]
    with (
        (cluster.folder / "copiers.journal").open("ab") as journal,
        (cluster.folder / "copiers.log").open("ab") as log,
        subprocess.Popen(
            command,
            cwd=ROOT,
            env=environment(),
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=journal,
            stderr=log,
            start_new_session=True,
        ) as parent,
    ):
        try:
            yield parent
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(parent.pid, signal.SIGKILL)


def fill(cluster, admin):
    admin.create_topic(SOURCE, partitions=SOURCE_PARTITIONS, replication_factor=3)
    admin.create_topic(TARGET, partitions=TARGET_PARTITIONS, replication_factor=3)
    with Producer(cluster.bootstrap, batch_size=16_384) as producer:
        for number in range(RECORDS):
            producer.send(SOURCE, b"%d" % number, partition=number % SOURCE_PARTITIONS)


def read_target(cluster, until, **options):
    """The numbers in the target, read from its start to where `until(consumer)` holds."""
    numbers = []
    with Consumer(bootstrap_servers=cluster.bootstrap, **options) as consumer:
        consumer.assign(TARGETS)
        consumer.seek_to_beginning()
        while not until(consumer):
            for records in consumer.getmany(timeout=0.2).values():
                numbers += [int(each.value) for each in records]
    return numbers


def high_watermarks(cluster):
    options = {"bootstrap_servers": cluster.bootstrap, "isolation_level": "read_uncommitted"}
    with Consumer(**options) as consumer:
        return consumer.end_offsets(TARGETS)


@pytest.mark.long
def test_kills_and_late_commits_leave_one_copy_of_each_record(tmp_path, record_figure):
    ends, is_over = {}, threading.Event()

    def is_at_the_end(consumer):
        return is_over.is_set() or (ends and all(consumer.position(p) >= ends[p] for p in ends))

    with (
        ThreadPoolExecutor(1) as pool,
        RealCluster(tmp_path) as cluster,
        cluster.admin() as admin,
        copying(cluster) as parent,
        contextlib.ExitStack() as stack,
    ):
        stack.callback(is_over.set)
        fill(cluster, admin)
        reader = pool.submit(read_target, cluster, is_at_the_end)
        trial = Trial(cluster, admin, parent)
        for turn in range(ROUNDS):
            trial.round(turn)
        under_faults = trial.drain()
        trial.stop()
        # A stable end that hangs keeps both readers from getting there.
        ends.update(high_watermarks(cluster))
        assert judge(reader.result(PATIENCE_S), RECORDS) == (0, 0, 0), "read meanwhile"
        copied = pool.submit(read_target, cluster, is_at_the_end).result(PATIENCE_S)
        assert judge(copied, RECORDS) == (0, 0, 0), "read afterwards"
        written = read_target(cluster, is_at_the_end, isolation_level="read_uncommitted")
    events = trial.events()
    assert not any("Traceback" in path.read_text() for path in tmp_path.glob("*.log"))
    assert len(written) > RECORDS and under_faults > RECORDS / 4
    late = [float(line.split()[2]) for line in events if line.startswith("answered after")]
    assert max(late) == LATE_S
    record_figure("records_copied_once", len(copied))
    record_figure("records_copied_before_the_last_kill", under_faults)
    record_figure("records_aborted", len(written) - len(copied))
    record_figure("copiers_killed", events["killed"])
    record_figure("nodes_killed", ROUNDS)
    record_figure("nodes_killed_with_a_transaction_open", trial.nodes_killed_in_a_transaction)
    record_figure("copiers_frozen", events["frozen"])
    record_figure("copiers_fenced_after_their_thaw", events["fenced"])
    record_figure("late_commits_taken", events["late commit taken"])
    record_figure("late_commits_refused", events["late commit refused"])
    record_figure("latest_commit_s", max(late))
