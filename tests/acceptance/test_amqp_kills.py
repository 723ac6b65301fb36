"""pika's publishers and consumers at three nodes, while the nodes are killed.

What the clients have seen is the evidence. AMQP_KILLS in the environment shortens the run.
"""

from __future__ import annotations

import itertools
import json
import os
import random
import subprocess
import time
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

import pytest

from bench import install
from tests.support.quorum import PATIENCE_S, RealCluster, wait_for

pytestmark = pytest.mark.acceptance

KILLS = int(os.environ.get("AMQP_KILLS", "200"))
QUEUES = ("work", "dead")


def judge(confirmed, deliveries, dead):
    """The messages that break a promise, by promise."""
    latest, after_commit, unmarked = {}, set(), set()
    for each in deliveries:
        if before := latest.get(each["number"]):
            if before.get("committed"):
                after_commit.add(each["number"])
            if not each["redelivered"]:
                unmarked.add(each["number"])
        latest[each["number"]] = each
    rejected = Counter(number for number, each in latest.items() if each["rejected"])
    found = {
        "lost": set(confirmed) - latest.keys(),
        "again after a committed answer": after_commit,
        "again without redelivered": unmarked,
        "dead letter missing": set(rejected - Counter(dead)),
        "dead letter in excess": set(Counter(dead) - rejected),
    }
    return {promise: numbers for promise, numbers in found.items() if numbers}


def test_the_judge_finds_each_broken_promise():
    def seen(number, **facts):
        return {"number": number, "redelivered": True, "rejected": False, **facts}

    deliveries = [seen(0), seen(0), seen(2, committed=True), seen(2), seen(3)]
    deliveries += [seen(3, redelivered=False), *(seen(n, rejected=True) for n in (4, 5, 6, 6))]
    assert list(judge([0, 1], deliveries, [5, 5, 6]).values()) == [{1}, {2}, {3}, {4}, {5}]


@contextmanager
def clients_at(nodes):
    program = Path(__file__).with_name("amqp_load.py")
    command = [install.clients(), program, *(node.amqp for node in nodes)]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as load:
        try:
            yield load
        finally:
            load.kill()


def ask(load, *words):
    print(*words, file=load.stdin, flush=True)
    answer = load.stdout.readline()
    assert answer, "the clients have failed"
    return int(answer)


def kill_in_turns(cluster, admin, load):
    """Returns how many nodes were killed, and how many of them led the queue `work`."""

    def partition(name):
        return admin.describe_topic(name).partitions[0]

    def wait_busy(numbers):
        return ask(load, *(nodes[number].amqp for number in numbers))

    nodes, rng, kills, leaders = cluster.nodes, random.Random(1), 0, 0
    for turn in itertools.count():
        redelivered = wait_busy(nodes)
        if kills >= KILLS:
            break
        wait_for(
            "all replicas are in sync", lambda: all(len(partition(q).isr) == 3 for q in QUEUES)
        )
        if turn % 25 == 9:
            # Each new leader gives dead sessions their whole timeout, so one has to last that long.
            wait_for("messages come again", lambda before=redelivered: wait_busy(nodes) > before)
        work, dead = (partition(name).leader for name in QUEUES)
        other = rng.choice([number for number in nodes if number != work])
        victims = ([work], [dead], [work, other], rng.sample(list(nodes), 3), [other])[turn % 5]
        for number in victims:
            time.sleep(rng.uniform(0, 0.2))
            assert nodes[number].alive
            nodes[number].kill()
        kills, leaders = kills + len(victims), leaders + (work in victims)
        # Other nodes come back before the cluster has replaced them.
        if len(victims) == 1 and turn % 2:
            wait_busy(nodes.keys() - victims)
        for number in victims:
            nodes[number].launch()
    return kills, leaders


@pytest.mark.long
def test_kills_lose_no_confirmed_message_and_repeat_no_committed_one(tmp_path, record_figure):
    install.ensure("clients")
    cluster = RealCluster(tmp_path)
    nodes = [node.with_amqp() for node in cluster.nodes.values()]
    with cluster, cluster.admin() as admin, clients_at(nodes) as load:
        kills, leaders = kill_in_turns(cluster, admin, load)
        ask(load, "stop")

        def is_empty():
            counts = admin.queue("work").counts()
            return counts.waiting == counts.leased == counts.failed == 0

        wait_for("the queue is empty", is_empty)
        confirmed, deliveries, dead = json.loads(load.communicate(timeout=PATIENCE_S)[0])
    assert not judge(confirmed, deliveries, dead)
    repeats = len(deliveries) - len({each["number"] for each in deliveries})
    assert repeats and dead
    assert not any("Traceback" in node.log_path.read_text() for node in nodes)
    record_figure("nodes_killed", kills)
    record_figure("leaders_killed", leaders)
    record_figure("confirmed", len(confirmed))
    record_figure("delivered_again", repeats)
    record_figure("dead_letters", len(dead))
