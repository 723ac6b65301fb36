"""Which ticks of a schedule of one second are lost, judged by looks at the schedule.

A tick without a job has had no leader only if all of this holds for two successive looks, and is
lost otherwise:

* The leader epoch has changed between them.
* The first one shows that the tick was still to come.
* The tick after it has also passed by the second one, for a new leader adds the latest missed tick.
"""

import time
from collections import Counter
from itertools import pairwise
from typing import NamedTuple

from tests.support.quorum import wait_for


class Look(NamedTuple):
    """What a leader has said about its schedule. Times are seconds since the Unix epoch."""

    epoch: int
    next: int
    ticks: int
    answered: float


def judge(ran, looks):
    """The ticks without a leader, the lost ones, and those with several jobs."""
    leaderless = {
        tick
        for before, after in pairwise(looks)
        if before.epoch != after.epoch
        for tick in range(before.next, int(after.answered))
    }
    missing = set(range(min(ran), looks[-1].next)).difference(ran)
    doubled = {tick for tick, jobs in Counter(ran).items() if jobs > 1}
    return missing & leaderless, missing - leaderless, doubled


def look_at(partition_of, queue):
    """Ask until the queue has the same leader before and after its answer."""
    looks = []

    def epoch():
        return partition_of(queue.name).leader_epoch

    def is_of_one_leader():
        before, (schedule,) = epoch(), queue.schedules()
        looks.append(Look(before, round(schedule.next.timestamp()), schedule.ticks, time.time()))
        return epoch() == before

    wait_for(f"{queue.name} has a leader", is_of_one_leader)
    return looks[-1]
