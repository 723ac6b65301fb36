"""Kafka by confluent-kafka: `produce`; `consume` in batches or `poll` one by one."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from bench.drivers.kafka_topics import create_topic, delete_topic, end_offsets
from bench.drivers.worker import (
    COMMIT_INTERVAL_MS,
    STAMP_BYTES,
    Laps,
    Measure,
    Slices,
    Stall,
    check_count,
    due_times,
    record_latency,
    records_of,
    shape_of,
    stamped,
    task_of_arguments,
    value_of,
)
from bench.task import Task
from logd.cli.benchmark.events import Deliveries


def _producer_settings(task: Task) -> dict[str, Any]:
    """librdkafka's batch.size, 1 MB, is left alone: it is larger than what the others get."""
    settings: dict[str, Any] = {
        "acks": task.acks,
        "enable.idempotence": task.acks == "all",
        "compression.type": task.compression,
    }
    if not task.rate and not task.everyday:
        settings["delivery.report.only.error"] = True
    if task.tuned:
        settings |= {"linger.ms": task.linger_ms, "socket.nagle.disable": True}
        settings["queue.buffering.max.messages"] = 1_000_000
    return settings


def _consumer_settings(task: Task) -> dict[str, Any]:
    """By default librdkafka pauses for a second when its queue is full, and a seek at the end of
    the topic waits half a second for the pending fetch."""
    settings: dict[str, Any] = {
        "auto.offset.reset": "earliest",
        "enable.auto.commit": task.everyday,
    }
    if task.everyday:
        settings["auto.commit.interval.ms"] = COMMIT_INTERVAL_MS
    if not task.rate:
        settings["fetch.wait.max.ms"] = 10
    if task.tuned and not task.rate:
        settings |= {"fetch.queue.backoff.ms": 10, "fetch.min.bytes": 100_000}
    return settings


def produce(task: Task, measure: Measure) -> None:
    """Send for as long as was asked and wait for the last acknowledgement."""
    create_topic(task)
    slices, deliveries = Slices(task, records_of(task)), Deliveries()
    settings = measure.configured(_producer_settings(task))
    # One callback for the producer costs less than a keyword argument for each record.
    producer = Producer(
        {"bootstrap.servers": task.address, "on_delivery": deliveries.note, **settings}
    )
    producer.list_topics(task.topic)

    def fill(seconds: float) -> int:
        for records in slices.during(seconds):
            _send(producer, task, records)
        producer.flush()
        if deliveries.failure is not None:
            raise SystemExit(f"a record failed: {deliveries.failure}")
        return slices.done

    measure.warm_records = fill(0) + fill(task.warm_seconds)
    measure.begin()
    measure.finish(_fill_paced(producer, task, measure) if task.rate else fill(task.seconds))
    if task.everyday:
        check_count(deliveries, slices.total)


def _send(producer: Producer, task: Task, records: list[Any]) -> None:
    """One slice. When the queue is full, wait and go on with the record that was refused."""
    while True:
        rest = iter(records)
        try:
            _produce_each(producer, task, rest)
        except BufferError:
            records = records[-len(list(rest)) - 1 :]
            producer.poll(0.002)
        else:
            producer.poll(0)
            return


def _produce_each(producer: Producer, task: Task, records: Iterable[Any]) -> None:
    send, topic = producer.produce, task.topic
    match shape_of(task):
        case "everyday":
            for key, value, headers in records:
                send(topic, value, key, headers=headers)
        case "keyed":
            for key, value in records:
                send(topic, value, key)
        case "placed":
            for number, value in records:
                send(topic, value, None, number)
        case _:
            for value in records:
                send(topic, value)


def _fill_paced(producer: Producer, task: Task, measure: Measure) -> int:
    """Latency here: from when a record was due to its acknowledgement."""
    filler, record, done = value_of(task)[STAMP_BYTES:], measure.latency.record, 0

    def answered_to(due_ns: int) -> Callable[[KafkaError | None, object], None]:
        def answered(error: KafkaError | None, _message: object) -> None:
            if error is not None:
                raise SystemExit(f"a record failed: {error}")
            record(time.monotonic_ns() - due_ns)

        return answered

    def serve_callbacks() -> None:
        """In a thread: `poll` counts whole milliseconds, so pacing with it would spin."""
        while sending or len(producer):
            producer.poll(0.02)

    sending = True
    with ThreadPoolExecutor(1) as pool:
        served = pool.submit(serve_callbacks)
        try:
            for due_ns in due_times(task):
                producer.produce(task.topic, stamped(due_ns, filler), callback=answered_to(due_ns))
                done += 1
        finally:
            sending = False
        served.result()
    return done


def consume(task: Task, measure: Measure) -> None:
    """Read the topic over and over; a paced run reads what comes while it is sent."""
    ends = end_offsets(task)
    settings = measure.configured(_consumer_settings(task))
    consumer = Consumer({"bootstrap.servers": task.address, "group.id": task.group_id, **settings})
    if task.everyday:
        consumer.subscribe([task.topic])
    else:
        consumer.assign([TopicPartition(task.topic, n, ends[n] if task.rate else 0) for n in ends])
    if task.rate:
        _read_paced(consumer, task, measure)
    else:
        _read_laps(consumer, Laps(task, sum(ends.values())), measure)
    consumer.close()
    delete_topic(task)


def _read_laps(consumer: Consumer, laps: Laps, measure: Measure) -> None:
    task = measure.task
    stream = filter(None, map(consumer.poll, itertools.repeat(1.0)))

    def read(seconds: float) -> int:
        for rewind, count in laps.during(seconds):
            for number in task.own_partitions if rewind else ():
                consumer.seek(TopicPartition(task.topic, number, 0))
            if task.api == "poll":
                _look_at(task, itertools.islice(stream, count))
            else:
                _read_many(consumer, task, count)
        if task.everyday:
            _commit(consumer)
        return laps.done

    read(0)
    read(task.warm_seconds)
    measure.begin()
    measure.finish(read(task.seconds))


def _commit(consumer: Consumer) -> None:
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        if error.args[0].code() != KafkaError._NO_OFFSET:  # The automatic commit came first.
            raise


def _read_many(consumer: Consumer, task: Task, count: int) -> None:
    while count:
        messages = consumer.consume(min(count, task.read_records), 0.05)
        _look_at(task, messages)
        count -= len(messages)


def _look_at(task: Task, messages: Iterable[Any]) -> None:
    size = 0
    if task.everyday:
        for message in messages:
            if message.error() is not None:
                raise KafkaException(message.error())
            size += len(message.key()) + len(message.value())
            for _, header in message.headers():
                size += len(header)
    else:
        for message in messages:
            if message.error() is not None:
                raise KafkaException(message.error())
            size += len(message.value())


def _read_paced(consumer: Consumer, task: Task, measure: Measure) -> None:
    """By `poll`: `consume` waits until it has as many as were asked for."""
    consumer.poll(1.0)
    measure.begin()
    done, stall = 0, Stall()
    while done < task.records:
        message = consumer.poll(1.0)
        if message is not None:
            if message.error() is not None:
                raise KafkaException(message.error())
            record_latency(measure.latency, message.value() or b"", time.monotonic_ns())
            done += 1
        stall.got(message is not None, done, task.records)
    measure.finish(done)


def main() -> None:
    task = task_of_arguments()
    measure = Measure(task, "confluent-kafka")
    if task.role == "produce":
        produce(task, measure)
    else:
        consume(task, measure)


if __name__ == "__main__":
    main()
