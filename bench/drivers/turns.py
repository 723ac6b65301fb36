"""The clients of `bench.compare`. Each line of input is a Task, and asks for one turn of it.

A client stays connected until another task comes. A turn ends when its `records` are acknowledged,
read or handled. The task on the command line has only the gRPC address.
"""

from __future__ import annotations

import asyncio
import gc
import sys
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from dataclasses import replace
from itertools import cycle, groupby, islice
from typing import Any

import pika
import uvloop
from logd_client import Consumer, Job, Producer, TopicPartition, aio

from bench.drivers import bare_fetch, logd, single_confluent, single_pika
from bench.drivers.worker import (
    STALLED_SECONDS,
    Stall,
    check_count,
    records_of,
    task_of_arguments,
    value_of,
)
from bench.schemas.rest import ask, connect
from bench.task import Task
from logd.cli.benchmark.events import Deliveries

Turn = Callable[[], None]
_FANOUT_QUEUES = 8
_CONCURRENCY = 32


def _one_by_one(task: Task, call: Callable[[], object]) -> Turn:
    def turn() -> None:
        for _ in range(task.records):
            call()

    return turn


def _producer(task: Task, stack: ExitStack, **options: Any) -> Producer[bytes, bytes]:
    return stack.enter_context(Producer(task.address, **options))


def send(task: Task, stack: ExitStack) -> Turn:
    # Batches that a timer ends would vary with the machine's load, and the cost with them.
    producer = _producer(task, stack, **logd.producer_options(replace(task, linger_ms=1_000)))
    records = list(islice(cycle(records_of(task)), task.records))

    def turn() -> None:
        deliveries = Deliveries()
        logd.fill_each(producer, task, [records], deliveries)
        check_count(deliveries, task.records)

    return turn


def read(task: Task, stack: ExitStack) -> Turn:
    with ExitStack() as filling:
        send(task, filling)()
    consumer: Consumer[bytes, bytes] = stack.enter_context(Consumer(bootstrap_servers=task.address))
    consumer.assign([TopicPartition(task.topic, number) for number in task.own_partitions])

    def turn() -> None:
        consumer.seek_to_beginning()
        logd.read_many(consumer, task, task.records)

    return turn


def group(task: Task, stack: ExitStack) -> Turn:
    with ExitStack() as filling:
        send(task, filling)()
    consumer: Consumer[bytes, bytes] = Consumer(
        task.topic,
        bootstrap_servers=task.address,
        group_id=task.group_id,
        auto_offset_reset="earliest",
    )
    records = iter(stack.enter_context(consumer))
    # The first record shows that the member has its partitions.
    next(records)

    def turn() -> None:
        consumer.seek_to_beginning()
        logd.look_at(task, islice(records, task.records))
        consumer.commit()

    return turn


def fetch(task: Task, stack: ExitStack) -> Turn:
    return bare_fetch.fetcher(task, stack)


def fetch_small(task: Task, stack: ExitStack) -> Turn:
    return bare_fetch.fetcher(task, stack, batch_records=10)


def lone(task: Task, stack: ExitStack) -> Turn:
    producer, value, places = _producer(task, stack), value_of(task), cycle(task.own_partitions)
    return _one_by_one(
        task, lambda: producer.send_and_wait(task.topic, value, partition=next(places))
    )


def commit(task: Task, stack: ExitStack) -> Turn:
    lone(replace(task, records=1), stack)()
    consumer: Consumer[bytes, bytes] = Consumer(
        task.topic,
        bootstrap_servers=task.address,
        group_id=task.group_id,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    # The first record shows that the member has its partition.
    next(iter(stack.enter_context(consumer)))
    partition, offsets = TopicPartition(task.topic, 0), cycle((0, 1))
    return _one_by_one(task, lambda: consumer.commit({partition: next(offsets)}))


def transaction(task: Task, stack: ExitStack) -> Turn:
    producer, value = _producer(task, stack, transactional_id=task.topic), value_of(task)

    def call() -> None:
        with producer.transaction():
            producer.send(task.topic, value)

    return _one_by_one(task, call)


def _beside_worker(app: aio.App, stack: ExitStack, turn: Callable[[], Awaitable[None]]) -> Turn:
    runner = stack.enter_context(asyncio.Runner(loop_factory=uvloop.new_event_loop))

    async def work() -> None:
        async with app:
            await app.run(_CONCURRENCY)

    loop = runner.get_loop()
    stack.callback(loop.run_until_complete, loop.create_task(work()))
    stack.callback(app.stop)
    return lambda: loop.run_until_complete(asyncio.wait_for(turn(), STALLED_SECONDS))


def jobs(task: Task, stack: ExitStack) -> Turn:
    app, handled = aio.App(task.address), asyncio.Semaphore(0)

    @app.queue(f"{task.topic}-0").task
    async def probe(number: int) -> None:
        handled.release()

    async def turn() -> None:
        for _ in await probe.send_many({"number": each} for each in range(task.records)):
            await handled.acquire()

    return _beside_worker(app, stack, turn)


def flow(task: Task, stack: ExitStack) -> Turn:
    app = aio.App(task.address)
    totals, parts = app.queue(f"{task.topic}-totals"), app.queue(f"{task.topic}-parts")

    @parts.task
    async def part(number: int) -> int:
        return number

    @totals.task
    async def total(*, job: Job) -> int:
        return sum(child.result for child in job.children)

    async def turn() -> None:
        children = (parts.job("part", {"number": each}) for each in range(task.records))
        (root,) = await totals.add_many([totals.job("total").after(*children)])
        if await root.result() != sum(range(task.records)):
            raise RuntimeError("a parent lacks results of its children")

    return _beside_worker(app, stack, turn)


def kafka(task: Task, _stack: ExitStack) -> Turn:
    return _one_by_one(task, single_confluent.sender(task))


def fanout(task: Task, stack: ExitStack) -> Turn:
    channel, _ = stack.enter_context(single_pika.publisher(task))
    value, persistent = value_of(task), pika.BasicProperties(delivery_mode=2)
    delivered: list[Any] = []
    channel.exchange_declare(task.topic, "fanout", durable=True)
    for number in range(_FANOUT_QUEUES):
        queue = f"{task.topic}-{number}"
        channel.queue_declare(queue, durable=True)
        channel.queue_bind(queue, task.topic)
        channel.basic_consume(queue, lambda _channel, method, *_: delivered.append(method))

    def call() -> None:
        channel.basic_publish(task.topic, "", value, persistent)
        stall = Stall()
        while len(delivered) < _FANOUT_QUEUES:
            stall.got(0, len(delivered), _FANOUT_QUEUES)
            channel.connection.process_data_events(1)
        channel.basic_ack(max(each.delivery_tag for each in delivered), multiple=True)
        delivered.clear()

    return _one_by_one(task, call)


def lookup(task: Task, stack: ExitStack) -> Turn:
    connection = stack.enter_context(connect(task.address))
    schema = ask(connection, f"/subjects/{task.topic}/versions", 200, {"schema": '"string"'})
    return _one_by_one(task, lambda: ask(connection, f"/schemas/ids/{schema['id']}", 200))


_CLIENTS: dict[str, Callable[[Task, ExitStack], Turn]] = {
    each.__name__: each
    for each in (
        send,
        read,
        group,
        fetch,
        fetch_small,
        lone,
        commit,
        transaction,
        jobs,
        flow,
        kafka,
        fanout,
        lookup,
    )
}


def main() -> None:
    grpc_address = task_of_arguments().address
    print("ready", flush=True)
    for line, repeats in groupby(sys.stdin):
        task = Task.from_json(line)
        logd.create_topic(replace(task, address=grpc_address))
        with ExitStack() as stack:
            turn = _CLIENTS[task.api](task, stack)
            # Prepared records are no work for the client's garbage collector.
            gc.freeze()
            for _ in repeats:
                turn()
                print("done", flush=True)


if __name__ == "__main__":
    main()
