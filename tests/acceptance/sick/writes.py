"""A producer of 50 records a second on six partitions, and how long each write waited."""

import math
import queue
import time
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from logd_client import Producer

from tests.acceptance.soak.threads import Threads
from tests.support.load import read_all, value_of
from tests.support.quorum import wait_for

TOPIC, PARTITIONS, RATE = "steady", 6, 50


@dataclass
class Write:
    """One record. `outcome` is its offset or its error."""

    sent_s: float
    waited_s: float = math.inf
    outcome: object = None


class Writes:
    """A load like the soak's. It keeps its rate however long the answers take."""

    def __init__(self, cluster, admin):
        self.cluster, self.sent = cluster, []
        admin.create_topic(TOPIC, partitions=PARTITIONS)
        self.senders, self.receivers = [self.produce], []

    def produce(self, turns):
        def answered(write, error, metadata):
            write.outcome = error or metadata.offset
            write.waited_s = time.monotonic() - write.sent_s

        with Producer(**self.cluster.login()) as producer:
            for number in turns(1 / RATE, steady=True):
                self.sent.append(Write(time.monotonic()))
                done, value = partial(answered, self.sent[-1]), value_of(0, number)
                producer.send(TOPIC, value, partition=number % PARTITIONS, on_delivery=done)

    def waits(self, since_s, until_s=math.inf):
        """Of the writes sent in that time, sorted; infinite for those without an answer."""
        return sorted(each.waited_s for each in self.sent if since_s <= each.sent_s < until_s)

    def wait_answered(self):
        """Wait until each partition has answered one more write, and all before it."""
        count = len(self.sent) + PARTITIONS
        wait_for(
            "every partition is written",
            lambda: sum(each.waited_s < math.inf for each in self.sent[:count]) == count,
        )

    def check(self):
        """Record n is acknowledged and stored once, at offset n // 6 of partition n % 6."""
        numbers = range(len(self.sent))
        assert [each.outcome for each in self.sent] == [n // PARTITIONS for n in numbers]
        for place, records in read_all(self.cluster.bootstrap, TOPIC, PARTITIONS).items():
            expected = [value_of(0, n) for n in numbers[place.partition :: PARTITIONS]]
            assert [(each.offset, each.value) for each in records] == list(enumerate(expected))
        return {"timed writes": len(numbers)}


@contextmanager
def steady_writes(cluster):
    """Write inside the block, and check at its end that nothing is lost or doubled."""
    errors = queue.Queue()
    threads = Threads(errors)
    with cluster.admin() as admin:
        writes = Writes(cluster, admin)
    threads.start(writes.produce)
    try:
        writes.wait_answered()
        yield writes
    finally:
        threads.stop()
    assert list(errors.queue) == []
    writes.check()
