"""logd's own client in the crowd: many consumers, or the two sides of a flood of jobs."""

from __future__ import annotations

import asyncio
import json
import sys
import time
from contextlib import AsyncExitStack

import uvloop
from logd_client import TopicPartition, aio

from bench.crowd.load import PATIENCE_S, STAMP
from bench.crowd.order import Order
from bench.crowd.tally import Tally

_SENDERS = 4
_CONCURRENCY = 256


async def _work_until_told() -> tuple[str, float, float]:
    """Returns the line that ends the work, and the seconds and the cores that it took."""
    print("ready", flush=True)
    begin, cpu = time.monotonic(), time.process_time()
    line = await asyncio.to_thread(sys.stdin.readline)
    seconds = time.monotonic() - begin
    return line, seconds, (time.process_time() - cpu) / seconds


async def consumers(order: Order, stack: AsyncExitStack) -> dict[str, float]:
    """The line that ends the work is the count of the records that each must have."""
    (place,), tally = order.places, Tally(time.monotonic())
    partition = TopicPartition(place.topic, place.partitions[0])

    async def read(consumer: aio.Consumer[bytes, bytes]) -> None:
        async for record in consumer:
            tally.note(STAMP.unpack((record.value or b"")[-STAMP.size :])[0], time.monotonic())

    tasks = []
    for _ in range(order.count):
        consumer: aio.Consumer[bytes, bytes] = aio.Consumer(
            bootstrap_servers=place.address, auto_offset_reset="latest"
        )
        await stack.enter_async_context(consumer)
        consumer.assign([partition])
        await consumer.position(partition)
        tasks.append(asyncio.create_task(read(consumer)))
        stack.callback(tasks[-1].cancel)
    await asyncio.sleep(0.2)
    line, _, cores = await _work_until_told()
    tally.expected, tally.deadline = int(line) * order.count, time.monotonic() + PATIENCE_S
    while not tally.is_complete and time.monotonic() < tally.deadline:
        await asyncio.sleep(0.005)
    found = {"deliveries": len(tally.waits), "failed": tally.failed, "load": cores}
    return found | tally.quantiles_ms(50, 99)


async def jobs(order: Order, stack: AsyncExitStack) -> dict[str, float]:
    """The role `jobs` adds them in bulk as fast as it can, and `worker` runs them."""
    (place,), done, is_at_work = order.places, 0, asyncio.Event()
    app = await stack.enter_async_context(aio.App(place.address))

    @app.queue(place.topic).task
    async def flood(text: str) -> None:
        nonlocal done
        done += 1
        is_at_work.set()

    async def send() -> None:
        nonlocal done
        while True:
            await flood.send_many([{"text": "x" * order.sizes[0]}] * order.count)
            done += order.count
            is_at_work.set()

    if order.role == "jobs":
        tasks = [asyncio.create_task(send()) for _ in range(_SENDERS)]
    else:
        tasks = [asyncio.create_task(app.run(_CONCURRENCY))]
    for task in tasks:
        stack.callback(task.cancel)
        task.add_done_callback(lambda _: is_at_work.set())
    await is_at_work.wait()
    before = done
    _, seconds, cores = await _work_until_told()
    failed = sum(task.done() for task in tasks)
    return {"served": (done - before) / seconds, "failed": failed, "load": cores}


async def main() -> None:
    order = Order.from_json(sys.argv[1])
    async with AsyncExitStack() as stack:
        figures = await (consumers if order.role == "consumers" else jobs)(order, stack)
        print(json.dumps(figures), flush=True)
        # Closing the clients costs the node CPU time, which is still being measured.
        await asyncio.to_thread(sys.stdin.read)


if __name__ == "__main__":
    uvloop.run(main())
