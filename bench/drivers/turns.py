"""The clients of `bench.compare`. Each line of input is a Task, and asks for one turn of it.

A client stays connected until another task comes. A turn ends when its `records` are acknowledged,
read or handled. The command line has the addresses of the gRPC listeners.
"""

from __future__ import annotations

import asyncio
import gc
import json
import random
import sys
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from itertools import cycle, groupby, islice
from time import monotonic
from typing import Any

import uvloop
from logd_client import Admin, App, Consumer, Job, Producer, TopicPartition, aio

from bench.crowd.kafka_admin import places_of
from bench.crowd.kafka_links import KafkaWriter
from bench.crowd.load import Crowd, Values
from bench.crowd.loads import add_readers
from bench.drivers import amqp, bare_fetch, catch_up, confluent, generated, logd
from bench.drivers.worker import STALLED_SECONDS, VALUE, check_count, until
from bench.task import Task
from logd.cli.benchmark.events import Deliveries, events

Turn = Callable[[], None]
_FANOUT_QUEUES = 8
_CONCURRENCY = 32
_VALUES = Values(50, 450)
#: Each writes to some of the partitions. With all, their first batches would take most of a round.
_PRODUCERS, _PARTITIONS_OF_ONE = 300, 30


def _one_by_one(task: Task, call: Callable[[], object]) -> Turn:
    def turn() -> None:
        for _ in range(task.records):
            call()

    return turn


def _producer(task: Task, stack: ExitStack, **options: Any) -> Producer[bytes, bytes]:
    return stack.enter_context(Producer(task.address, **options))


def send(task: Task, stack: ExitStack) -> Turn:
    # Batches that a timer ends would vary with the machine's load, and the cost with them.
    producer = stack.enter_context(logd.bulk_producer(task, linger_ms=1_000))
    records = events(task.records)

    def turn() -> None:
        heard = Deliveries()
        logd.send_each(producer, task.topic, heard, records)
        producer.flush()
        check_count(heard, task.records)

    return turn


def read(task: Task, stack: ExitStack) -> Turn:
    with ExitStack() as filling:
        send(task, filling)()
    consumer: Consumer[bytes, bytes] = stack.enter_context(Consumer(bootstrap_servers=task.address))
    consumer.assign([TopicPartition(task.topic, number) for number in range(task.partitions)])

    def turn() -> None:
        consumer.seek_to_beginning()
        logd.read_many(consumer, task.records)

    return turn


def group(task: Task, stack: ExitStack) -> Turn:
    with ExitStack() as filling:
        send(task, filling)()
    consumer = logd.member(task)
    records = iter(stack.enter_context(consumer))
    # The first record shows that the member has its partitions.
    next(records)

    def turn() -> None:
        consumer.seek_to_beginning()
        logd.look_at(islice(records, task.records))
        consumer.commit()

    return turn


def fetch(task: Task, stack: ExitStack) -> Turn:
    return bare_fetch.fetcher(task, stack)


def fetch_small(task: Task, stack: ExitStack) -> Turn:
    return bare_fetch.fetcher(task, stack, batch_records=10)


def copy_small(task: Task, stack: ExitStack) -> Turn:
    return catch_up.mover(task, stack.enter_context(Admin(sys.argv[1])))


def lone(task: Task, stack: ExitStack) -> Turn:
    producer, places = _producer(task, stack), cycle(range(task.partitions))
    return _one_by_one(
        task, lambda: producer.send_and_wait(task.topic, VALUE, partition=next(places))
    )


def append(task: Task, stack: ExitStack) -> Turn:
    return _one_by_one(task, generated.appender(task, stack, 1))


def read_one(task: Task, stack: ExitStack) -> Turn:
    return _one_by_one(task, generated.reader(task, stack, 1))


def commit(task: Task, stack: ExitStack) -> Turn:
    _producer(task, stack).send_and_wait(task.topic, VALUE)
    consumer = logd.member(task, enable_auto_commit=False)
    # The first record shows that the member has its partition.
    next(iter(stack.enter_context(consumer)))
    partition, offsets = TopicPartition(task.topic, 0), cycle((0, 1))
    return _one_by_one(task, lambda: consumer.commit({partition: next(offsets)}))


def transaction(task: Task, stack: ExitStack) -> Turn:
    producer = _producer(task, stack, transactional_id=task.topic)

    def call() -> None:
        with producer.transaction():
            producer.send(task.topic, VALUE)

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


def _probing(task: Task) -> tuple[aio.App, Any, asyncio.Semaphore]:
    app, handled = aio.App(task.address), asyncio.Semaphore(0)

    @app.queue(f"{task.topic}-0").task
    async def probe(number: int) -> None:
        handled.release()

    return app, probe, handled


def job(task: Task, stack: ExitStack) -> Turn:
    app, probe, handled = _probing(task)

    async def turn() -> None:
        for number in range(task.records):
            await probe.send(number)
            await handled.acquire()

    return _beside_worker(app, stack, turn)


def jobs(task: Task, stack: ExitStack) -> Turn:
    app, probe, handled = _probing(task)

    async def turn() -> None:
        for _ in await probe.send_many({"number": each} for each in range(task.records)):
            await handled.acquire()

    return _beside_worker(app, stack, turn)


def _doubling(task: Task) -> tuple[aio.App, Any]:
    app = aio.App(task.address)

    @app.queue(f"{task.topic}-0").task(name="double")
    async def double(number: int) -> int:
        return 2 * number

    return app, double


def result(task: Task, stack: ExitStack) -> Turn:
    app, _ = _doubling(task)
    queue = stack.enter_context(App(task.address)).queue(f"{task.topic}-0")

    @queue.task(name="double")
    def double(number: int) -> int:
        raise AssertionError("the worker has a task of its own")

    def call() -> None:
        if double.send(21).result() != 42:
            raise RuntimeError("a job has a wrong result")

    return _beside_worker(app, stack, lambda: asyncio.to_thread(_one_by_one(task, call)))


def results(task: Task, stack: ExitStack) -> Turn:
    app, double = _doubling(task)

    async def call(number: int) -> None:
        if await (await double.send(number)).result() != 2 * number:
            raise RuntimeError("a job has a wrong result")

    async def turn() -> None:
        await asyncio.gather(*map(call, range(task.records)))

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
    return _one_by_one(task, confluent.sender(task))


def fanout(task: Task, stack: ExitStack) -> Turn:
    channel = stack.enter_context(amqp.confirming(task))
    delivered: list[Any] = []
    channel.exchange_declare(task.topic, "fanout", durable=True)
    for number in range(_FANOUT_QUEUES):
        queue = f"{task.topic}-{number}"
        channel.queue_declare(queue, durable=True)
        channel.queue_bind(queue, task.topic)
        channel.basic_consume(queue, lambda _channel, method, *_: delivered.append(method))

    def call() -> None:
        channel.basic_publish(task.topic, "", VALUE, amqp.PERSISTENT)
        for _ in until(STALLED_SECONDS):
            if len(delivered) == _FANOUT_QUEUES:
                break
            channel.connection.process_data_events(1)
        else:
            raise RuntimeError(f"only {len(delivered)} queues have delivered a message")
        channel.basic_ack(max(each.delivery_tag for each in delivered), multiple=True)
        delivered.clear()

    return _one_by_one(task, call)


def lookup(task: Task, stack: ExitStack) -> Turn:
    link = stack.enter_context(closing(HTTPConnection(task.address, timeout=STALLED_SECONDS)))

    def ask(method: str, path: str, body: str | None = None) -> Any:
        link.request(method, path, body, {"Content-Type": "application/json"})
        response = link.getresponse()
        if response.status != 200:
            raise RuntimeError(f"{path}: status {response.status}: {response.read()[:300]!r}")
        return json.load(response)

    schema = ask("POST", f"/subjects/{task.topic}/versions", json.dumps({"schema": '"string"'}))
    return _one_by_one(task, lambda: ask("GET", f"/schemas/ids/{schema['id']}"))


def _send_each(crowd: Crowd, count: int) -> None:
    """So many requests of each writer. Returns when all are acknowledged and delivered."""
    wanted, now = crowd.acknowledged + count * len(crowd.writers), monotonic()
    for writer in crowd.writers * count:
        writer.submit(now)
    if not crowd.drain(10 * STALLED_SECONDS) or crowd.acknowledged != wanted or crowd.losses:
        raise RuntimeError(f"requests have failed: {[*crowd.acks.errors, *crowd.losses][:1]}")


def producers(task: Task, stack: ExitStack) -> Turn:
    crowd, draw = stack.enter_context(closing(Crowd())), random.Random(0)
    places = [it for it in places_of(task.address.split(","), task.topic) if it.partitions]
    for place in islice(cycle(places), _PRODUCERS):
        # A node that was slow at the start may lead only a few.
        count = min(_PARTITIONS_OF_ONE, len(place.partitions))
        some = place._replace(partitions=draw.sample(place.partitions, count))
        KafkaWriter(crowd, some, _VALUES, idempotent=True)
        crowd.poll(0)
    crowd.connect()
    # First batches are slow, and all at once could time out.
    for _ in range(_PARTITIONS_OF_ONE):
        _send_each(crowd, 1)
    return lambda: _send_each(crowd, task.records // _PRODUCERS)


def readers(task: Task, stack: ExitStack) -> Turn:
    crowd = stack.enter_context(closing(Crowd()))
    (place,) = places_of([task.address], task.topic)
    KafkaWriter(crowd, place, _VALUES)
    add_readers(crowd, place)
    return _one_by_one(task, lambda: _send_each(crowd, 1))


_CLIENTS: dict[str, Callable[[Task, ExitStack], Turn]] = {
    each.__name__: each
    for each in (
        *(send, read, group, lone, commit, transaction, job, jobs, result, results, flow),
        *(fetch, fetch_small, copy_small, kafka, producers, readers, fanout, lookup),
        *(append, read_one),
    )
}


def main() -> None:
    print("ready", flush=True)
    for line, repeats in groupby(sys.stdin):
        task = Task.from_json(line)
        with Admin(sys.argv[1]) as admin:
            admin.create_topic(
                task.topic, partitions=task.partitions, replication_factor=task.replicas
            )
        with ExitStack() as stack:
            turn = _CLIENTS[task.api](task, stack)
            # Prepared records are no work for the client's garbage collector.
            gc.freeze()
            for _ in repeats:
                turn()
                print("done", flush=True)


if __name__ == "__main__":
    main()
