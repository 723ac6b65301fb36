"""aio-pika on uvloop, with one coroutine for each unconfirmed message."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from importlib import import_module
from typing import Any

import aio_pika

from bench.amqp.workload import QUEUE, WINDOW, main
from tools.processes import HOST


class AioPikaClient:
    def __init__(self, port: int) -> None:
        self._run = asyncio.Runner(loop_factory=import_module("uvloop").new_event_loop).run
        self._run(self._open(port))

    async def _open(self, port: int) -> None:
        self._connection = await aio_pika.connect(host=HOST, port=port)
        self._channel = await self._connection.channel()
        await self._channel.set_qos(prefetch_count=WINDOW)
        self._queue = await self._channel.get_queue(QUEUE)

    def publish(self, bodies: Iterator[bytes], window: int) -> None:
        async def one_by_one() -> None:
            for body in bodies:
                message = aio_pika.Message(body, delivery_mode=aio_pika.DeliveryMode.PERSISTENT)
                await self._channel.default_exchange.publish(message, QUEUE, mandatory=False)

        async def side_by_side() -> None:
            await asyncio.gather(*(one_by_one() for _ in range(window)))

        self._run(side_by_side())

    def consume(self, count: int) -> list[bytes]:
        bodies, finished = [], asyncio.Event()

        async def take(message: Any) -> None:
            await message.ack()
            bodies.append(message.body)
            if len(bodies) == count:
                finished.set()

        async def take_all() -> None:
            tag = await self._queue.consume(take)
            await finished.wait()
            await self._queue.cancel(tag)
            assert (await self._queue.declare()).message_count == 0

        self._run(take_all())
        return bodies


if __name__ == "__main__":
    main(AioPikaClient)
