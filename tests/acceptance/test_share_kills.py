"""Eight of Java's share consumers on three nodes, through 20 kills of nodes and members."""

from __future__ import annotations

import random
import subprocess
import threading
from collections import defaultdict
from itertools import count

import pytest
from logd_client import Admin, Consumer, LogdError, Producer

from tests.compat.kafka_clients.programs import HERE, java
from tests.support.needs import need_program
from tests.support.quorum import RealCluster, wait_for

pytestmark = pytest.mark.long

GROUP, MEMBERS, PARTITIONS, KILLS = "workers", 8, 6, 20
#: So many further records are finished between two kills.
PROGRESS = 1_000


class Members:
    """The processes, and what all of their lives have printed."""

    def __init__(self, folder, address):
        need_program("javac")
        *options, class_path = java()
        source = HERE / "java/ShareMember.java"
        subprocess.run(["javac", "-cp", class_path, "-d", folder, source], check=True)
        self._command = [*options, f"{class_path}:{folder}", "ShareMember", address, GROUP, "t"]
        self._errors = (folder / "members.log").open("a")
        self._readers = []
        #: By partition and offset: the times and values of deliveries; the first confirmation.
        self.got, self.done_ns = defaultdict(list), {}
        self.running = [self._start() for _ in range(MEMBERS)]

    def _start(self):
        process = subprocess.Popen(
            self._command, stdout=subprocess.PIPE, stderr=self._errors, text=True
        )
        self._readers.append(threading.Thread(target=self._read, args=(process,)))
        self._readers[-1].start()
        return process

    def _read(self, process):
        with process.stdout as lines:
            for line in filter(lambda each: each.endswith("\n"), lines):
                kind, time_ns, partition, offset, *value = line.split()
                place = int(partition), int(offset)
                if kind == "got":
                    self.got[place].append((int(time_ns), value[0].encode()))
                else:
                    self.done_ns.setdefault(place, int(time_ns))

    def replace(self, number):
        self._kill(self.running[number])
        self.running[number] = self._start()

    def _kill(self, process):
        process.kill()
        process.wait()

    def close(self):
        for process in self.running:
            self._kill(process)
        for reader in self._readers:
            reader.join()
        self._errors.close()


def produce(address, stop):
    with Producer(address, delivery_timeout_ms=300_000) as producer:
        numbers = count()
        while not stop.wait(0.05):
            for _ in range(25):
                number = next(numbers)
                producer.send("t", b"%d" % number, partition=number % PARTITIONS)


def kill_twenty(cluster, members):
    """Every other kill takes a node, and every other of those the group's coordinator."""
    rng = random.Random(1)
    for number in range(KILLS):
        goal = len(members.done_ns) + PROGRESS
        wait_for("more finished records", lambda goal=goal: len(members.done_ns) >= goal, 120)
        if number % 2:
            members.replace(rng.randrange(MEMBERS))
            continue
        coordinator = cluster.ask(lambda admin: admin.describe_group(GROUP).coordinator)
        node = cluster.nodes[rng.choice((1, 2, 3)) if number % 4 else coordinator]
        node.kill()
        goal = len(members.done_ns) + PROGRESS
        wait_for("work on two nodes", lambda goal=goal: len(members.done_ns) >= goal, 120)
        node.start()
        cluster.wait_complete()


def is_finished(admin):
    try:
        lags = admin.group_lag(GROUP)
    except LogdError:
        return False
    return [each.records for each in lags] == [0] * PARTITIONS


def test_no_record_is_skipped_and_none_returns_after_its_confirmation(tmp_path):
    cluster = RealCluster(tmp_path)
    address = ",".join(node.with_kafka().kafka for node in cluster.nodes.values())
    with cluster, Admin(cluster.bootstrap) as admin:
        admin.create_topic("t", partitions=PARTITIONS)
        # A killed member keeps its partitions until its session is over.
        settings = {"share.session.timeout.ms": "6s", "share.heartbeat.interval.ms": "1s"}
        admin.configure_group(GROUP, {"share.auto.offset.reset": "earliest", **settings})
        members, stop = Members(tmp_path, address), threading.Event()
        producing = threading.Thread(target=produce, args=(cluster.bootstrap, stop))
        producing.start()
        try:
            kill_twenty(cluster, members)
            stop.set()
            producing.join()
            wait_for("the group to finish", lambda: is_finished(admin), 120)
            assert [each.poll() for each in members.running] == [None] * MEMBERS
        finally:
            stop.set()
            producing.join()
            members.close()
        with Consumer("t", bootstrap_servers=cluster.bootstrap) as consumer:
            stored = {(it.partition, it.offset): it.value for it in consumer.read_between(None)}
        for node in cluster.nodes.values():
            assert "Traceback" not in node.log_path.read_text()
    assert {place: {value for _, value in got} for place, got in members.got.items()} == {
        place: {value} for place, value in stored.items()
    }
    returned = [
        place
        for place, done_ns in members.done_ns.items()
        if any(got_ns > done_ns for got_ns, _ in members.got[place])
    ]
    assert returned == []
    again = sum(len(got) - 1 for got in members.got.values())
    print(f"{len(stored)} records, {len(members.done_ns)} confirmed, {again} delivered again")
    assert again > 0, "no kill has met a member with records"
