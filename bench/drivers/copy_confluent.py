"""confluent-kafka copying a topic: `consume`, `produce`, and the offsets in the transaction.

The role `fill` creates and fills the source.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from bench.drivers import copying
from bench.drivers.kafka_topics import create_topic, delete_topic, end_offsets
from bench.drivers.worker import Measure, task_of_arguments, until, value_of
from bench.task import Task

_READY_SECONDS = 60.0
_PRODUCER = {
    "enable.idempotence": True,
    "socket.nagle.disable": True,
    "queue.buffering.max.messages": 0,
}
#: By default librdkafka rests for a second whenever its queue of fetched records is full.
_CONSUMER = {"isolation.level": "read_committed", "fetch.queue.backoff.ms": 10}


def fill(task: Task) -> None:
    create_topic(task)
    producer, value = Producer({"bootstrap.servers": task.address, **_PRODUCER}), value_of(task)
    for number in range(task.records):
        producer.produce(task.topic, value, partition=number % task.partitions)
    producer.flush()
    if (stored := sum(end_offsets(task).values())) != task.records:
        raise SystemExit(f"{stored} of {task.records} records are in the source")


def _await_coordinator(consumer: Consumer, partitions: list[TopicPartition]) -> None:
    """A new Kafka names a group's coordinator before that has loaded."""
    for _ in until(_READY_SECONDS):
        with suppress(KafkaException):
            consumer.committed(partitions)
            return
        time.sleep(0.1)
    raise SystemExit(f"the group has no coordinator after {_READY_SECONDS:g} s")


def copy(task: Task, measure: Measure) -> None:
    create_topic(task)
    transactional = task.api == "transactions"
    reading = {"group.id": task.group_id, "enable.auto.commit": not transactional, **_CONSUMER}
    writing = {
        **_PRODUCER,
        **({"transactional.id": copying.TRANSACTIONAL_ID} if transactional else {}),
    }
    measure.configured(reading | writing)
    consumer = Consumer({"bootstrap.servers": task.address, **reading})
    producer = Producer({"bootstrap.servers": task.address, **writing})
    starts = [TopicPartition(copying.SOURCE, number, 0) for number in task.own_partitions]

    @contextmanager
    def transaction(offsets: list[TopicPartition] | None = None) -> Iterator[None]:
        producer.begin_transaction()
        yield
        offsets = offsets or consumer.position(starts)
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
        producer.commit_transaction()

    def copy_some(most: int) -> int:
        messages, produce = consumer.consume(most, copying.POLL_SECONDS), producer.produce
        for message in messages:
            if message.error() is not None:
                raise KafkaException(message.error())
            produce(task.topic, message.value(), partition=message.partition() or 0)
        producer.poll(0)
        return len(messages)

    def connect() -> None:
        for number in task.own_partitions:
            producer.produce(task.topic, b"", partition=number)
        producer.flush()

    consumer.list_topics(copying.SOURCE)
    _await_coordinator(consumer, starts)
    producer.list_topics(task.topic)
    if transactional:
        producer.init_transactions()
        with transaction(starts):
            connect()
    else:
        connect()
    for start in starts:
        consumer.get_watermark_offsets(start)
    measure.begin()
    consumer.assign(starts)
    if transactional:
        copying.copy_all(measure, copy_some, transaction)
    else:
        copying.copy_all(measure, copy_some)
        producer.flush()
        consumer.commit(offsets=consumer.position(starts), asynchronous=False)
    measure.finish(task.records)
    committed = sum(each.offset for each in consumer.committed(starts))
    consumer.close()
    copying.check(measure, sum(end_offsets(task).values()), committed)
    delete_topic(task)


def main() -> None:
    task = task_of_arguments()
    if task.role == "fill":
        fill(task)
    else:
        copy(task, Measure(task, "confluent-kafka"))


if __name__ == "__main__":
    main()
