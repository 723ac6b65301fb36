"""Single jobs at a fixed rate, by the asyncio App. A task's `partitions` counts queues here."""

from __future__ import annotations

import asyncio
import os
import random
import time

import uvloop
from logd_client import aio

from bench.drivers.steady import Waits, paced_count, warm_count, warm_up_of
from bench.drivers.worker import STALLED_SECONDS, Measure, send_when_due, task_of_arguments
from bench.histogram import Histogram
from bench.task import Task

_CONCURRENCY = 32


def _queues(app: aio.App, task: Task) -> list[aio.Queue]:
    return [app.queue(f"{task.topic}-{number}") for number in range(task.partitions)]


async def produce(app: aio.App, task: Task, measure: Measure) -> None:
    """Each job is a coroutine of its own, as a request of a web server is."""
    queues, waits, draw = _queues(app, task), Waits(), random.Random(0)
    text = os.urandom(task.size).hex()[: task.size]

    async def add(queue: aio.Queue, due_ns: int) -> None:
        await queue.add("probe", {"due_ns": due_ns, "text": text})
        waits.note(due_ns, None, None)

    async def paced(phase: Task) -> None:
        async def start(due_ns: int) -> None:
            measure.lateness.record(time.monotonic_ns() - due_ns)
            group.create_task(add(draw.choice(queues), due_ns))

        measure.lateness = Histogram()
        async with asyncio.TaskGroup() as group:
            await send_when_due(phase, start)

    await asyncio.gather(*(add(queue, 0) for queue in queues))
    await paced(warm_up_of(task))
    waits.take(warm_count(task))
    await asyncio.to_thread(measure.begin)
    await paced(task)
    measure.latency = waits.take(paced_count(task))
    await asyncio.to_thread(measure.finish, paced_count(task))


async def consume(app: aio.App, task: Task, measure: Measure) -> None:
    async def probe(due_ns: int, text: str) -> None:
        measure.latency.record(time.monotonic_ns() - due_ns)

    async def handled(wanted: int) -> None:
        while (before := measure.latency.total) < wanted:
            deadline = time.monotonic() + STALLED_SECONDS
            while measure.latency.total == before:
                if time.monotonic() > deadline:
                    raise SystemExit(f"only {before} of {wanted} jobs were handled")
                await asyncio.sleep(0.05)
        if measure.latency.total > wanted:
            raise SystemExit(f"{wanted} jobs were sent, and {measure.latency.total} handled")

    for queue in _queues(app, task):
        queue.task(probe)
    running = asyncio.create_task(app.run(_CONCURRENCY))
    print("joined", flush=True)
    await handled(warm_count(task))
    measure.latency = Histogram()
    await asyncio.to_thread(measure.begin)
    await handled(paced_count(task))
    await asyncio.to_thread(measure.finish, paced_count(task))
    app.stop()
    await running


async def main() -> None:
    task = task_of_arguments()
    measure = Measure(task, "grpcio")
    async with aio.App(task.address, **measure.configured({})) as app:
        await (produce if task.role == "produce" else consume)(app, task, measure)


if __name__ == "__main__":
    uvloop.run(main())
