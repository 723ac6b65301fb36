"""Kafka by aiokafka on the everyday workload: `send`; `async for`."""

from __future__ import annotations

import asyncio
from importlib import import_module

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

from bench.drivers.kafka_topics import create_topic, delete_topic, end_offsets
from bench.drivers.worker import (
    COMMIT_INTERVAL_MS,
    Laps,
    Measure,
    Slices,
    check_count,
    read_events,
    records_of,
    task_of_arguments,
)
from bench.task import Task
from logd.cli.benchmark.events import Deliveries


async def produce(task: Task, measure: Measure) -> None:
    """Send for as long as was asked and wait for the last acknowledgement."""
    create_topic(task)
    slices, deliveries = Slices(task, records_of(task)), Deliveries()
    options = {
        "acks": "all",
        "enable_idempotence": True,
        "compression_type": None if task.compression == "none" else task.compression,
        "linger_ms": task.linger_ms,
        "max_batch_size": task.batch_bytes,
    }

    def note(answer: asyncio.Future[object]) -> None:
        if answer.exception() is None:
            deliveries.acknowledged += 1
        else:
            deliveries.failure = answer.exception()

    async with AIOKafkaProducer(
        bootstrap_servers=task.address, **measure.configured(options)
    ) as producer:

        async def fill(seconds: float) -> int:
            send, topic = producer.send, task.topic
            for records in slices.during(seconds):
                for key, value, headers in records:
                    answer = await send(topic, value, key.encode(), headers=headers)
                    answer.add_done_callback(note)
                await asyncio.sleep(0)  # Its sender runs on this loop.
            await producer.flush()
            return slices.done

        measure.warm_records = await fill(task.warm_seconds)
        measure.begin()
        measure.finish(await fill(task.seconds))
    check_count(deliveries, slices.total)


async def consume(task: Task, measure: Measure) -> None:
    """Read the topic in a group, over and over, and commit."""
    laps = Laps(task, sum(end_offsets(task).values()))
    options = {
        "auto_offset_reset": "earliest",
        "auto_commit_interval_ms": COMMIT_INTERVAL_MS,
        "fetch_min_bytes": 100_000,
        "fetch_max_wait_ms": 10,
        "check_crcs": False,
    }
    async with AIOKafkaConsumer(
        task.topic,
        bootstrap_servers=task.address,
        group_id=task.group_id,
        **measure.configured(options),
    ) as consumer:

        async def read(seconds: float) -> int:
            for rewind, count in laps.during(seconds):
                for place in consumer.assignment() if rewind else ():
                    consumer.seek(place, 0)
                await read_events(consumer, count)
            await consumer.commit()
            return laps.done

        await read(0)
        await read(task.warm_seconds)
        measure.begin()
        measure.finish(await read(task.seconds))
    delete_topic(task)


def main() -> None:
    task = task_of_arguments()
    assert task.everyday and not task.rate, "no such lane"
    measure = Measure(task, "aiokafka")
    work = produce(task, measure) if task.role == "produce" else consume(task, measure)
    import_module("uvloop").run(work)


if __name__ == "__main__":
    main()
