"""This project's asyncio client on the everyday workload: `send`; `async for`."""

from __future__ import annotations

from importlib import import_module

from logd_client.aio import Consumer, Producer

from bench.drivers import logd
from bench.drivers.worker import (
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
    logd.create_topic(task)
    slices, deliveries = Slices(task, records_of(task)), Deliveries()
    options = measure.configured(logd.producer_options(task))
    async with Producer(task.address, **options) as producer:

        async def fill(seconds: float) -> int:
            send, topic, note = producer.send, task.topic, deliveries.note
            for records in slices.during(seconds):
                for key, value, headers in records:
                    await send(topic, value, key=key, headers=headers, on_delivery=note)
            await producer.flush()
            return slices.done

        measure.warm_records = await fill(task.warm_seconds)
        measure.begin()
        measure.finish(await fill(task.seconds))
    check_count(deliveries, slices.total)


async def consume(task: Task, measure: Measure) -> None:
    """Read the topic in a group, over and over, and commit."""
    laps = Laps(task, logd.stored_records(task))
    options = measure.configured(logd.consumer_options(task))
    async with Consumer(
        task.topic, bootstrap_servers=task.address, group_id=task.group_id, **options
    ) as consumer:

        async def read(seconds: float) -> int:
            for rewind, count in laps.during(seconds):
                if rewind:
                    await consumer.seek_to_beginning()
                await read_events(consumer, count)
            await consumer.commit()
            return laps.done

        await read(0)
        await read(task.warm_seconds)
        measure.begin()
        measure.finish(await read(task.seconds))
    logd.delete_topic(task)


def main() -> None:
    task = task_of_arguments()
    assert task.everyday and not task.rate, "no such lane"
    measure = Measure(task, *logd.PACKAGES)
    work = produce(task, measure) if task.role == "produce" else consume(task, measure)
    import_module("uvloop").run(work)


if __name__ == "__main__":
    main()
