"""This project's client: `send` and `send_many`; `iterate` and `getmany`."""

from __future__ import annotations

import itertools
import time
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any

from logd_client import (
    Admin,
    BulkDelivery,
    Consumer,
    Producer,
    ProducerRecord,
    RecordMetadata,
    TopicPartition,
)
from logd_wire.errors import LogdError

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

#: logd itself is named by its commit: an editable install reports the version at its installation.
PACKAGES = ("grpcio", "protobuf")


def create_topic(task: Task) -> None:
    if task.number == 0:
        with Admin(task.address) as admin:
            admin.create_topic(
                task.topic, partitions=task.partitions, replication_factor=task.replicas
            )


def delete_topic(task: Task) -> None:
    if task.number == 0 and not task.keep_topic:
        with suppress(LogdError), Admin(task.address) as admin:
            admin.delete_topic(task.topic)


def producer_options(task: Task) -> dict[str, Any]:
    options: dict[str, Any] = {
        "acks": task.acks if task.acks == "all" else int(task.acks),
        "enable_idempotence": task.acks == "all",
        "compression_type": task.compression,
    }
    if task.tuned:
        options |= {"batch_size": task.batch_bytes, "linger_ms": task.linger_ms}
    return options


def consumer_options(task: Task) -> dict[str, Any]:
    options: dict[str, Any] = {"auto_offset_reset": "earliest"}
    if task.everyday:
        options["auto_commit_interval_ms"] = COMMIT_INTERVAL_MS
    return options


def produce(task: Task, measure: Measure) -> None:
    """Send for as long as was asked and wait for the last acknowledgement."""
    create_topic(task)
    bulk = task.api == "send_many"
    slices, deliveries = Slices(task, _for_bulk(task) if bulk else records_of(task)), Deliveries()
    with Producer(task.address, **measure.configured(producer_options(task))) as producer:

        def fill(seconds: float) -> int:
            (_fill_many if bulk else fill_each)(producer, task, slices.during(seconds), deliveries)
            return slices.done

        measure.warm_records = fill(task.warm_seconds)
        measure.begin()
        measure.finish(_fill_paced(producer, task, measure) if task.rate else fill(task.seconds))
    if task.everyday:
        check_count(deliveries, slices.total)


def _for_bulk(task: Task) -> list[Any]:
    records = records_of(task)
    match shape_of(task):
        case "everyday":
            return [ProducerRecord(value, key, headers) for key, value, headers in records]
        case "keyed":
            return [ProducerRecord(value, key) for key, value in records]
        case "placed":
            return [ProducerRecord(value, partition=number) for number, value in records]
        case _:
            return records


def fill_each(
    producer: Producer[Any, Any], task: Task, slices: Iterable[list[Any]], deliveries: Deliveries
) -> None:
    send, topic, note = producer.send, task.topic, deliveries.note
    records = itertools.chain.from_iterable(slices)
    match shape_of(task):
        case "everyday":
            for key, value, headers in records:
                send(topic, value, key=key, headers=headers, on_delivery=note)
        case "keyed":
            for key, value in records:
                send(topic, value, key=key)
        case "placed":
            for number, value in records:
                send(topic, value, partition=number)
        case _:
            for value in records:
                send(topic, value)
    producer.flush()


def _fill_many(
    producer: Producer[Any, Any], task: Task, slices: Iterable[list[Any]], deliveries: Deliveries
) -> None:
    """`send_many` has no callback: the everyday application takes each handle's result."""
    handles: deque[BulkDelivery] = deque()
    for records in slices:
        handle = producer.send_many(task.topic, records)
        if task.everyday:
            handles.append(handle)
        while handles and handles[0].done():
            deliveries.acknowledged += len(handles.popleft().result())
    producer.flush()
    deliveries.acknowledged += sum(len(handle.result()) for handle in handles)


def _fill_paced(producer: Producer[bytes, bytes], task: Task, measure: Measure) -> int:
    """Latency here: from when a record was due to its acknowledgement."""
    filler, record, done = value_of(task)[STAMP_BYTES:], measure.latency.record, 0
    failures: list[object] = []

    def answered_to(due_ns: int) -> Callable[[LogdError | None, RecordMetadata | None], None]:
        def answered(error: LogdError | None, _metadata: RecordMetadata | None) -> None:
            record(time.monotonic_ns() - due_ns)
            if error is not None:
                failures.append(error)

        return answered

    for due_ns in due_times(task):
        producer.send(task.topic, stamped(due_ns, filler), on_delivery=answered_to(due_ns))
        done += 1
    producer.flush()
    if failures:
        raise SystemExit(f"{len(failures)} records failed: {failures[0]}")
    return done


def _partitions(task: Task) -> list[TopicPartition]:
    return [TopicPartition(task.topic, number) for number in task.own_partitions]


def stored_records(task: Task) -> int:
    with Consumer(bootstrap_servers=task.address) as consumer:
        return sum(consumer.end_offsets(_partitions(task)).values())


def consume(task: Task, measure: Measure) -> None:
    """Read the topic over and over; a paced run reads what comes while it is sent."""
    options = measure.configured(consumer_options(task))
    group_id = task.group_id if task.everyday else None
    with Consumer(bootstrap_servers=task.address, group_id=group_id, **options) as consumer:
        if task.everyday:
            consumer.subscribe([task.topic])
        else:
            consumer.assign(_partitions(task))
        (_read_paced if task.rate else _read_laps)(consumer, task, measure)
    delete_topic(task)


def _read_laps(consumer: Consumer[bytes, bytes], task: Task, measure: Measure) -> None:
    laps, stream = Laps(task, stored_records(task)), iter(consumer)

    def read(seconds: float) -> int:
        for rewind, count in laps.during(seconds):
            if rewind:
                consumer.seek_to_beginning(*_partitions(task))
            if task.api == "iterate":
                look_at(task, itertools.islice(stream, count))
            else:
                read_many(consumer, task, count)
        if task.everyday:
            consumer.commit()
        return laps.done

    read(0)
    read(task.warm_seconds)
    measure.begin()
    measure.finish(read(task.seconds))


def read_many(consumer: Consumer[bytes, bytes], task: Task, count: int) -> None:
    while count:
        for records in consumer.getmany(max_records=min(count, task.read_records)).values():
            look_at(task, records)
            count -= len(records)


def look_at(task: Task, records: Iterable[Any]) -> None:
    size = 0
    if task.everyday:
        for record in records:
            size += len(record.key) + len(record.value)
            for _, header in record.headers:
                size += len(header)
    else:
        for record in records:
            size += len(record.value)


def _read_paced(consumer: Consumer[bytes, bytes], task: Task, measure: Measure) -> None:
    consumer.seek_to_end(*_partitions(task))
    consumer.getmany(timeout=0.2)
    measure.begin()
    done, stall = 0, Stall()
    while done < task.records:
        batches = consumer.getmany(max_records=10_000)
        now_ns = time.monotonic_ns()
        for record in itertools.chain.from_iterable(batches.values()):
            record_latency(measure.latency, record.value or b"", now_ns)
            done += 1
        stall.got(len(batches), done, task.records)
    measure.finish(done)


def main() -> None:
    task = task_of_arguments()
    measure = Measure(task, *PACKAGES)
    if task.role == "produce":
        produce(task, measure)
    else:
        consume(task, measure)


if __name__ == "__main__":
    main()
