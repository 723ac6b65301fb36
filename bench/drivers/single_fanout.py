"""An aio-pika publisher, and consumers with a connection and a queue each, on a fanout exchange."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import AsyncExitStack
from typing import Any

import aio_pika
from aio_pika.abc import AbstractChannel, AbstractIncomingMessage

from bench.drivers.single import call_one_by_one
from bench.drivers.worker import STALLED_SECONDS, Measure, task_of_arguments, value_of
from bench.task import Task


async def connect(task: Task, stack: AsyncExitStack) -> Callable[[], Coroutine[Any, Any, None]]:
    """The function publishes a message, and waits for its confirm and for every consumer's ack."""
    host, *_, port = task.address.split(":")
    durable, handled = "durable" in task.api, asyncio.Semaphore(0)

    async def new_channel() -> AbstractChannel:
        connection = await aio_pika.connect(host=host, port=int(port))
        stack.push_async_callback(connection.close)
        return await connection.channel()

    async def handle(message: AbstractIncomingMessage) -> None:
        await message.ack()
        handled.release()

    exchange = await (await new_channel()).declare_exchange(task.api, "fanout", durable=durable)
    for number in range(task.workers):
        queue = await (await new_channel()).declare_queue(
            f"{task.api}-{number}",
            durable=durable,
            exclusive=not durable,
            arguments={"x-queue-type": "quorum"} if durable else None,
        )
        await queue.bind(exchange)
        await queue.consume(handle)

    async def publish() -> None:
        async with asyncio.timeout(STALLED_SECONDS):
            await exchange.publish(aio_pika.Message(value_of(task), delivery_mode=1 + durable), "")
            for _ in range(task.workers):
                await handled.acquire()

    return publish


def main() -> None:
    task = task_of_arguments()
    measure, stack = Measure(task, "aio-pika"), AsyncExitStack()
    measure.configured({})
    with asyncio.Runner() as runner:
        publish = runner.run(connect(task, stack))
        call_one_by_one(measure, lambda: runner.run(publish()))
        runner.run(stack.aclose())


if __name__ == "__main__":
    main()
