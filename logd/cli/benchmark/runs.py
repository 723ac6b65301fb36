"""The measured loops. Each takes an address and a workload and returns a Result."""

from __future__ import annotations

import itertools
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from logd_client import (
    BulkDelivery,
    Consumer,
    Delivery,
    Producer,
    ProducerRecord,
    TopicPartition,
)
from logd_wire.errors import LogdError, TimeoutError

from logd.cli.benchmark.clients import own_producer, own_topic
from logd.cli.benchmark.workload import Api, Result, Workload, percentiles

OnProgress = Callable[[int, int], None]

_WARMUP_RECORDS = 2_000
SLICE = 1_000
STALLED_SECONDS = 30.0
_TIME_BYTES = 8

_Handle = Delivery | BulkDelivery


def _partitions_of(topic: str, workload: Workload) -> list[TopicPartition]:
    return [TopicPartition(topic, number) for number in range(workload.partitions)]


def produce(address: str, workload: Workload, on_progress: OnProgress) -> Result:
    """Send everything and wait for the last acknowledgement."""
    with own_topic(address, workload) as topic, own_producer(address, workload) as producer:
        producer.send_many(topic, [workload.value()] * _WARMUP_RECORDS)
        producer.flush()
        samples_ms: list[float] = []
        fill = _fill_many if workload.api is Api.SEND_MANY else _fill_each
        cpu = time.process_time()
        started = time.perf_counter()
        handles = fill(producer, topic, workload, samples_ms, on_progress)
        producer.flush()
        elapsed = time.perf_counter() - started
        cpu = time.process_time() - cpu
        _check_written(address, topic, workload, handles, _WARMUP_RECORDS + workload.records)
    what = "send to acknowledgement, one record in 1000" if samples_ms else ""
    return Result(workload, elapsed, cpu, percentiles(samples_ms), what)


def _check_written(
    address: str, topic: str, workload: Workload, handles: Iterable[_Handle], records: int
) -> None:
    """Raise what a record failed with whose handle was kept, or how many are missing at all."""
    if workload.acks.value == "0":
        return
    _raise_failure(handles)
    partitions = _partitions_of(topic, workload)
    with Consumer(bootstrap_servers=address) as consumer:
        written = sum(consumer.end_offsets(partitions).values())
    if written < records:
        raise LogdError(f"only {written} of {records} records were written")


def _raise_failure(handles: Iterable[_Handle]) -> None:
    for handle in handles:
        handle.result()


def _sampler(samples_ms: list[float]) -> Callable[..., None]:
    """A delivery callback that notes how long ago it was made."""
    started = time.perf_counter()

    def answered(*_result: object) -> None:
        samples_ms.append((time.perf_counter() - started) * 1000)

    return answered


def _fill_each(
    producer: Producer[bytes, bytes],
    topic: str,
    workload: Workload,
    samples_ms: list[float],
    on_progress: OnProgress,
) -> list[_Handle]:
    """One `send` a record; without a key the partitions take turns."""
    send = producer.send
    handles: list[_Handle] = []
    value = workload.value()
    keys = itertools.cycle(workload.keys())
    spread = workload.partitions > 1 and not workload.key_bytes
    numbers = itertools.cycle(range(workload.partitions))
    for done in slice_starts(workload):
        count = min(SLICE, workload.records - done)
        callback = _sampler(samples_ms) if workload.acks.value != "0" else None
        handles.append(send(topic, value, key=next(keys), on_delivery=callback))
        if spread:
            for number in itertools.islice(numbers, count - 1):
                send(topic, value, partition=number)
        elif workload.key_bytes:
            for key in itertools.islice(keys, count - 1):
                send(topic, value, key=key)
        else:
            for _ in range(count - 1):
                send(topic, value)
        on_progress(done + count, (done + count) * workload.record_bytes)
    return handles


def _fill_many(
    producer: Producer[bytes, bytes],
    topic: str,
    workload: Workload,
    _samples_ms: list[float],
    on_progress: OnProgress,
) -> list[_Handle]:
    """`send_many` of a thousand values a call; with keys, of a thousand ProducerRecords."""
    handles: list[_Handle] = []
    value = workload.value()
    keys = workload.keys()
    values: list[Any] = [value] * SLICE
    if workload.key_bytes:
        values = [ProducerRecord(value, key) for key in keys]
    for done in slice_starts(workload):
        count = min(SLICE, workload.records - done)
        handles.append(producer.send_many(topic, values if count == SLICE else values[:count]))
        on_progress(done + count, (done + count) * workload.record_bytes)
    return handles


def slice_starts(workload: Workload) -> Iterator[int]:
    """Numbers of records done before each slice, paced by the workload's rate."""
    started = time.perf_counter()
    for done in range(0, workload.records, SLICE):
        if workload.rate_per_second:
            due = started + done / workload.rate_per_second
            time.sleep(max(0.0, due - time.perf_counter()))
        yield done


def consume(address: str, workload: Workload, on_progress: OnProgress) -> Result:
    """Fill a topic, then read it from the beginning."""
    with own_topic(address, workload) as topic:
        with own_producer(address, workload) as producer:
            handles = _fill_each_partition(producer, topic, workload)
        _check_written(address, topic, workload, handles, workload.records)
        partitions = _partitions_of(topic, workload)
        with Consumer(bootstrap_servers=address) as consumer:
            consumer.assign(partitions)
            consumer.seek_to_beginning(*partitions)
            read = _read_each if workload.api is Api.ITERATE else _read_many
            cpu = time.process_time()
            started = time.perf_counter()
            read(consumer, workload.records, workload.record_bytes, on_progress)
            elapsed = time.perf_counter() - started
            cpu = time.process_time() - cpu
    return Result(workload, elapsed, cpu)


def _fill_each_partition(
    producer: Producer[bytes, bytes], topic: str, workload: Workload
) -> list[_Handle]:
    handles: list[_Handle] = []
    value = workload.value()
    keys = itertools.cycle(workload.keys())
    for done in range(0, workload.records, SLICE):
        count = min(SLICE, workload.records - done)
        number = (done // SLICE) % workload.partitions
        records = [ProducerRecord(value, next(keys), partition=number) for _ in range(count)]
        handles.append(producer.send_many(topic, records))
    producer.flush()
    return handles


def _read_many(
    consumer: Consumer[bytes, bytes], records: int, record_bytes: int, on_progress: OnProgress
) -> None:
    done = 0
    deadline = time.monotonic() + STALLED_SECONDS
    while done < records:
        batches = consumer.getmany(timeout=1.0, max_records=10_000)
        got = sum(map(len, batches.values()))
        done += got
        if got:
            deadline = time.monotonic() + STALLED_SECONDS
            on_progress(done, done * record_bytes)
        elif time.monotonic() > deadline:
            raise TimeoutError(f"nothing arrived for {STALLED_SECONDS:g} s after {done} records")


def _read_each(
    consumer: Consumer[bytes, bytes], records: int, record_bytes: int, on_progress: OnProgress
) -> None:
    for done, _record in enumerate(consumer, 1):
        if done % 10_000 == 0:
            on_progress(done, done * record_bytes)
        if done == records:
            return


def end_to_end(address: str, workload: Workload, on_progress: OnProgress) -> Result:
    """Produce at a steady rate and read at once: from before `send` to after `getmany`."""
    samples_ms: list[float] = []
    failures: list[BaseException] = []
    with (
        own_topic(address, workload) as topic,
        own_producer(address, workload) as producer,
        Consumer(bootstrap_servers=address) as consumer,
    ):
        partitions = _partitions_of(topic, workload)
        consumer.assign(partitions)
        consumer.seek_to_beginning(*partitions)

        def read() -> None:
            try:
                _read_stamped(consumer, workload, samples_ms, on_progress)
            except BaseException as error:
                failures.append(error)

        reader = threading.Thread(target=read, name="bench-reader")
        cpu = time.process_time()
        started = time.perf_counter()
        reader.start()
        try:
            handles = _send_stamped(producer, topic, workload)
            producer.flush()
            _raise_failure(handles)
            reader.join()
        except BaseException:
            consumer.close()  # The reader waits for what does not come.
            reader.join()
            raise
        elapsed = time.perf_counter() - started
        cpu = time.process_time() - cpu
    if failures:
        raise failures[0]
    what = "before send to after getmany, every record"
    return Result(workload, elapsed, cpu, percentiles(samples_ms), what)


def _send_stamped(
    producer: Producer[bytes, bytes], topic: str, workload: Workload
) -> list[_Handle]:
    """Every value begins with the time at which it was due, so that a stall is not left out."""
    filler = workload.value()[_TIME_BYTES:]
    keys = itertools.cycle(workload.keys())
    handles: list[_Handle] = []
    started = time.perf_counter()
    for number in range(workload.records):
        due = started + number / workload.rate_per_second if workload.rate_per_second else 0.0
        wait = due - time.perf_counter()
        if wait > 0:
            time.sleep(wait)
        stamp = round((due or time.perf_counter()) * 1e9)
        value = stamp.to_bytes(_TIME_BYTES, "big") + filler
        handle = producer.send(topic, value, key=next(keys))
        if number % SLICE == 0:
            handles.append(handle)
    return handles


def _read_stamped(
    consumer: Consumer[bytes, bytes],
    workload: Workload,
    samples_ms: list[float],
    on_progress: OnProgress,
) -> None:
    deadline = time.monotonic() + STALLED_SECONDS
    while len(samples_ms) < workload.records:
        batches = consumer.getmany(timeout=1.0, max_records=1_000)
        now = time.perf_counter()
        for record in itertools.chain.from_iterable(batches.values()):
            stamp = int.from_bytes((record.value or b"")[:_TIME_BYTES], "big")
            samples_ms.append((now - stamp / 1e9) * 1000)
        if batches:
            deadline = time.monotonic() + STALLED_SECONDS
            on_progress(len(samples_ms), len(samples_ms) * workload.record_bytes)
        elif time.monotonic() > deadline:
            raise TimeoutError(f"only {len(samples_ms)} of {workload.records} records came back")
