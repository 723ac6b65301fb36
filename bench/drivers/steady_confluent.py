"""confluent-kafka on the steady workload: `produce`; `poll` in a group.

The roles `create` and `delete` manage the topic on Kafka.
"""

from __future__ import annotations

import os
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from bench.drivers import steady
from bench.drivers.kafka_topics import create_topic, delete_topic, end_offsets
from bench.drivers.worker import Measure, task_of_arguments
from bench.task import Task


def produce(task: Task, measure: Measure) -> None:
    chosen = {"linger.ms": task.linger_ms} if task.tuned else {}
    settings = measure.configured(
        chosen | {"enable.idempotence": True} if task.idempotent else chosen
    )
    producer = Producer({"bootstrap.servers": task.address, **settings})
    producer.list_topics(task.topic)

    def serve_callbacks() -> None:
        """In a thread: `poll` counts whole milliseconds, so pacing with it would spin."""
        while sending:
            producer.poll(0.05)

    def wait_for_callbacks() -> None:
        while len(producer):
            time.sleep(0.002)

    sending = True
    with ThreadPoolExecutor(1) as pool:
        pool.submit(serve_callbacks)
        try:
            steady.produce(measure, producer.produce, wait_for_callbacks)
        finally:
            sending = False


def consume(task: Task, measure: Measure) -> None:
    ends = [TopicPartition(task.topic, *end) for end in end_offsets(task).items()]
    settings = measure.configured({"group.id": os.urandom(8).hex()})
    consumer = Consumer({"bootstrap.servers": task.address, **settings})
    consumer.subscribe([task.topic], on_assign=lambda *_: consumer.assign(ends))
    while not consumer.assignment():
        consumer.poll(0.02)

    def read() -> list[bytes]:
        """By `poll`: `consume` waits until it has as many as were asked for."""
        if (message := consumer.poll(1.0)) is None:
            return []
        if message.error() is not None:
            raise KafkaException(message.error())
        return [message.value() or b""]

    steady.consume(measure, read)
    consumer.close()


def main() -> None:
    task = task_of_arguments()
    if task.role in ("create", "delete"):
        (create_topic if task.role == "create" else delete_topic)(task)
    else:
        (produce if task.role == "produce" else consume)(task, Measure(task, "confluent-kafka"))


if __name__ == "__main__":
    main()
