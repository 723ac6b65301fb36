"""A new replica copies a partition whose batches have one record each."""

from __future__ import annotations

import time
from collections.abc import Callable
from itertools import cycle

from confluent_kafka import Producer
from logd_client import Admin

from bench.drivers.worker import STALLED_SECONDS, until
from bench.task import Task

_VALUE = bytes(30)
#: Each look costs the nodes a request.
_LOOK_S = 0.05


def mover(task: Task, admin: Admin) -> Callable[[], None]:
    """Fill the partition. The function moves its follower to the node that has no replica."""
    producer = Producer({"bootstrap.servers": task.address, "batch.num.messages": 1})
    for _ in range(task.records):
        producer.produce(task.topic, _VALUE)
    producer.flush()
    (partition,) = admin.describe_topic(task.topic).partitions
    if partition.leader is None or partition.end_offset < task.records:
        raise RuntimeError("the partition lacks records")
    leader = partition.leader
    followers = cycle(each for each in partition.replicas if each != leader)

    def move() -> None:
        admin.reassign_partitions({(task.topic, 0): [leader, next(followers)]})
        for _ in until(STALLED_SECONDS):
            time.sleep(_LOOK_S)
            if not admin.list_reassignments():
                return
        raise RuntimeError("a replica has not caught up")

    move()
    return move
