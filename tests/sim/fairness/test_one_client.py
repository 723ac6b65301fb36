"""A quiet connection among busy ones of its own client."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from logd.fairness import SLICE_NS, Account, FairQueue

READ_NS = 250_000
WINDOW = 5


class Crowded:
    """A queue in which busy connections bring a full window with each read."""

    def __init__(self, count):
        self.queue = FairQueue()
        self.busy = dict.fromkeys(Account("app") for _ in range(count))
        for each in self.busy:
            for _ in range(10):
                self.queue.charge(each, READ_NS, WINDOW)
            self.queue.add(each)

    def take_slice(self, requests=WINDOW):
        """Returns who was served. A read of any other connection brings `requests`."""
        self.queue.begin_slice()
        served = []
        for each in self.queue.due():
            served.append(each)
            self.queue.charge(each, READ_NS, WINDOW if each in self.busy else requests)
            if each in self.busy:
                self.queue.add(each)
        return served

    def serves_at_once(self, account):
        self.queue.add(account)
        return account in self.take_slice()

    def long_quiet(self):
        account = Account("app")
        for _ in range(300):
            self.queue.charge(account, READ_NS, 1)
        return account


@pytest.mark.parametrize("count", [50, 500, 2_000])
@pytest.mark.parametrize("is_new", [False, True])
def test_it_catches_up_after_its_requests_have_piled_up(count, is_new):
    crowded = Crowded(count)
    quiet = Account("app") if is_new else crowded.long_quiet()
    assert all(crowded.serves_at_once(quiet) for _ in range(50))
    assert quiet.lightness < 0, "the express line has not served it"


def test_one_that_stays_busy_loses_its_place():
    crowded = Crowded(500)
    once_quiet = crowded.long_quiet()
    assert sum(crowded.serves_at_once(once_quiet) for _ in range(200)) < 80


def test_slices_stay_short_for_its_answer():
    crowded = Crowded(500)
    assert len(crowded.take_slice()) * READ_NS > 4 * SLICE_NS
    crowded.queue.add(crowded.long_quiet())
    assert max(len(crowded.take_slice(1)) for _ in range(5)) * READ_NS < 2 * SLICE_NS


def test_those_that_pass_take_at_most_half_of_their_own_clients_share():
    crowded, other, reads = Crowded(50), Account("other"), Counter()
    crowded.busy[other] = None
    crowded.queue.add(other)
    passing = [crowded.long_quiet() for _ in range(10)]
    for each in passing:
        crowded.queue.charge(each, READ_NS, WINDOW)
    for _ in range(30):
        for each in passing:
            crowded.queue.add(each)
        reads.update(crowded.take_slice(2))
    own = reads.total() - reads[other]
    assert own == pytest.approx(reads[other], abs=2)
    assert sum(reads[each] for each in passing) == pytest.approx(own / 2, rel=0.15)


def test_a_new_one_passes_a_crowd_that_has_itself_opened_under_load():
    crowded = Crowded(0)
    crowded.busy = dict.fromkeys(Account("app") for _ in range(500))
    for each in crowded.busy:
        crowded.queue.add(each)
    for _ in range(10):
        crowded.take_slice()
    quiet, reads = Account("app"), 0
    while quiet.charges < 8:
        crowded.queue.add(quiet)
        reads += len(crowded.take_slice())
    # It alternates with the last few of the crowd, which are as new as it is.
    assert reads < len(crowded.busy) / 2


def test_connections_that_differ_only_by_chance_keep_their_order():
    crowded, draw, served = Crowded(100), random.Random(0), []
    queue = crowded.queue
    for _ in range(1_000):
        queue.begin_slice()
        for each in queue.due():
            served.append(each)
            queue.charge(each, READ_NS, draw.randint(2, WINDOW))
            queue.add(each)
    assert served[100:] == served[:-100]
