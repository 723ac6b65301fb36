"""This project's client on the steady workload: `send`; `getmany` in a group."""

from __future__ import annotations

import os

from logd_client import Consumer, Producer

from bench.drivers import steady
from bench.drivers.worker import Measure, task_of_arguments
from bench.task import Task


def produce(task: Task, measure: Measure) -> None:
    options = measure.configured({"linger_ms": task.linger_ms} if task.tuned else {})
    producer: Producer[bytes, bytes] = Producer(task.address, **options)
    with producer:
        steady.produce(measure, producer.send, producer.flush)


def consume(task: Task, measure: Measure) -> None:
    options = measure.configured({"auto_offset_reset": "latest"})
    consumer: Consumer[bytes, bytes] = Consumer(
        task.topic, bootstrap_servers=task.address, group_id=os.urandom(8).hex(), **options
    )
    with consumer:
        while len(consumer.assignment()) < task.partitions:
            consumer.getmany(timeout=0.02)
        for partition in consumer.assignment():
            consumer.position(partition)

        def read() -> list[bytes]:
            return [each.value or b"" for some in consumer.getmany().values() for each in some]

        steady.consume(measure, read)


def main() -> None:
    task = task_of_arguments()
    (produce if task.role == "produce" else consume)(task, Measure(task, "grpcio"))


if __name__ == "__main__":
    main()
