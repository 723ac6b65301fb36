"""Creating, counting and deleting the topic of a run on Kafka."""

from __future__ import annotations

import time

from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec  # type: ignore[attr-defined]

from bench.drivers.worker import until
from bench.task import Task

_READY_SECONDS = 60.0


def _admin(task: Task) -> AdminClient:
    return AdminClient({"bootstrap.servers": task.address})


def create_topic(task: Task) -> None:
    """Returns when every partition's leader answers, so that no producer starts with a backoff."""
    if task.number:
        return
    admin = _admin(task)
    while len(admin.list_topics(timeout=_READY_SECONDS).brokers) < task.replicas:
        time.sleep(0.1)
    topic = NewTopic(task.topic, task.partitions, task.replicas, config=task.config)
    admin.create_topics([topic])[task.topic].result()
    for _ in until(_READY_SECONDS):
        time.sleep(0.05)
        try:
            if len(admin.list_topics().topics[task.topic].partitions) == task.partitions:
                end_offsets(task)
                return
        except (KeyError, KafkaException):
            continue
    raise SystemExit(f"{task.topic} has no leaders after {_READY_SECONDS:g} s")


def end_offsets(task: Task) -> dict[int, int]:
    """Of this worker's partitions."""
    admin = _admin(task)
    asked = {TopicPartition(task.topic, n): OffsetSpec.latest() for n in task.own_partitions}  # type: ignore[no-untyped-call]
    answers = admin.list_offsets(asked, request_timeout=_READY_SECONDS)
    return {place.partition: answer.result().offset for place, answer in answers.items()}


def delete_topic(task: Task) -> None:
    if task.number == 0 and not task.keep_topic:
        admin = _admin(task)
        admin.delete_topics([task.topic])[task.topic].result()
