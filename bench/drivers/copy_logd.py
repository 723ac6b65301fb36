"""This project's blocking client copying a topic: `getmany`, `send`, and `send_offsets`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from logd_client import Admin, Consumer, Producer, TopicPartition

from bench.drivers import copying
from bench.drivers.worker import Measure, task_of_arguments
from bench.task import Task


def copy(
    task: Task, measure: Measure, consumer: Consumer[bytes, bytes], producer: Producer[bytes, bytes]
) -> None:
    sources = [TopicPartition(copying.SOURCE, number) for number in task.own_partitions]
    targets = [TopicPartition(task.topic, number) for number in task.own_partitions]

    @contextmanager
    def transaction() -> Iterator[None]:
        with producer.transaction():
            yield
            producer.send_offsets(consumer)

    def copy_some(most: int) -> int:
        batches, send = (
            consumer.getmany(timeout=copying.POLL_SECONDS, max_records=most),
            producer.send,
        )
        for (_, number), records in batches.items():
            for record in records:
                send(task.topic, record.value, partition=number)
        return sum(map(len, batches.values()))

    def connect() -> None:
        for number in task.own_partitions:
            producer.send_and_wait(task.topic, b"", partition=number)

    consumer.assign(sources)
    consumer.end_offsets(sources)
    consumer.committed(sources[0])
    consumer.pause(*sources)
    if task.api == "transactions":
        with producer.transaction():
            connect()
    else:
        connect()
    measure.begin()
    consumer.resume(*sources)
    if task.api == "transactions":
        copying.copy_all(measure, copy_some, transaction)
    else:
        copying.copy_all(measure, copy_some)
        producer.flush()
        consumer.commit()
    measure.finish(task.records)
    committed = sum(consumer.committed(source) or 0 for source in sources)
    copying.check(measure, sum(consumer.end_offsets(targets).values()), committed)


def main() -> None:
    task = task_of_arguments()
    measure, transactional = Measure(task), task.api == "transactions"
    measure.configured({})
    with (
        Admin(task.address) as admin,
        Consumer(
            bootstrap_servers=task.address,
            group_id=task.group_id,
            auto_offset_reset="earliest",
            enable_auto_commit=not transactional,
        ) as consumer,
        Producer(
            task.address, transactional_id=copying.TRANSACTIONAL_ID if transactional else None
        ) as producer,
    ):
        admin.create_topic(task.topic, partitions=task.partitions, replication_factor=task.replicas)
        copy(task, measure, consumer, producer)
        admin.delete_topic(task.topic)


if __name__ == "__main__":
    main()
