"""Applications over logd's asyncio client: writers, members that copy, and readers."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import Awaitable, Callable
from contextvars import copy_context

from logd_client.values import TopicPartition
from logd_wire.errors import FencedError, LogdError, OutcomeUnknownError, TransactionAbortedError

from logd.testing.clients import MemoryConsumer, MemoryProducer
from logd.testing.loop import OWNER
from logd.testing.rng import SimRng
from tests.sim.transactions.world import COPIES, GROUP, LIST, Attempt, Place, Read, TransactionWorld

#: One life of an application: the world, the transactional id, the life's name and its dice.
Life = Callable[[TransactionWorld, str, str, SimRng], Awaitable[None]]


class GivenUpError(Exception):
    """The application aborts its transaction."""


class Slot:
    """The lives that have one transactional id, each begun when the one before has ended."""

    def __init__(self, world: TransactionWorld, transactional_id: str, life: Life) -> None:
        self.transactional_id = transactional_id
        self.life = life
        #: By name, the oldest first. There are several while a twin has not been fenced.
        self.lives: dict[str, asyncio.Task[None]] = {}
        self._world = world
        self._numbers = itertools.count()

    def start(self) -> None:
        world, name = self._world, f"{self.transactional_id}.{next(self._numbers)}"
        context = copy_context()
        context.run(OWNER.set, name)
        self.lives[name] = world.loop.create_task(self._live(name), name=name, context=context)

    async def _live(self, name: str) -> None:
        world = self._world
        try:
            await self.life(world, self.transactional_id, name, world.rng.child(name))
        except FencedError:
            world.sometimes("producer fenced")
        except LogdError as error:
            world.trace(f"{name} ends: {error}")
        except Exception as error:
            world.problems.append(f"{name}: {error!r}")
        finally:
            self.lives.pop(name, None)
            world.loop.call_later(0.05, self._start_unless_alive)

    def _start_unless_alive(self) -> None:
        is_wanted = self._world.consuming if self.life is copy else self._world.producing
        if is_wanted and not self.lives:
            self.start()

    def stop(self) -> None:
        """Its clients are closed in good order, so a member leaves its group at once."""
        for name, task in self.lives.items():
            if not task.cancelling():
                self._world.trace(f"{name} is stopped")
                task.cancel()

    def kill(self) -> None:
        world = self._world
        for name in list(self.lives):
            world.trace(f"{name} is killed")
            world.network.dead.add(name)
            world.network.hang_up(name)
            world.loop.cancel_owned(name)
            del self.lives[name]
        world.loop.call_later(0.05, self._start_unless_alive)


def _door(world: TransactionWorld, name: str, rng: SimRng) -> tuple:
    return world.network.transport(name), world.client_clock, rng.child("engine"), world.bootstrap


def new_producer(
    world: TransactionWorld, transactional_id: str, name: str, rng: SimRng
) -> MemoryProducer:
    return MemoryProducer(
        *_door(world, name, rng),
        transactional_id=transactional_id,
        transaction_timeout_ms=world.timeout_ms,
        request_timeout_ms=3_000,
        max_block_ms=3_000,
        linger_ms=rng.choice((0, 5)),
    )


def new_consumer(
    world: TransactionWorld, name: str, rng: SimRng, *topics: str, **options: object
) -> MemoryConsumer:
    return MemoryConsumer(
        *_door(world, name, rng.child("consumer")),
        topics,
        auto_offset_reset="earliest",
        request_timeout_ms=3_000,
        metadata_max_age_ms=5_000,
        max_partition_fetch_bytes=rng.choice((1_024, 1 << 20)),
        **options,
    )


async def write(world: TransactionWorld, transactional_id: str, name: str, rng: SimRng) -> None:
    """Commit and abort transactions in protocol V2."""
    producer = new_producer(world, transactional_id, name, rng)
    try:
        asked_s, last = world.loop.time(), await producer.last_transaction()
        told = (None, False) if last is None else (tuple(last.id), last.committed)
        world.notes.lasts.append((asked_s, transactional_id, *told))
        while world.producing:
            await transact(world, producer, transactional_id, rng, commits=rng.chance(0.7))
            await world.pause(rng, world.pause_ms)
    finally:
        await producer.engine.close()


async def transact(
    world: TransactionWorld,
    producer: MemoryProducer,
    transactional_id: str,
    rng: SimRng,
    *,
    commits: bool,
) -> None:
    attempt = None
    try:
        async with producer.transaction() as transaction:
            attempt = world.attempt(transactional_id, rng)
            attempt.identity = tuple(transaction.id)
            await _send(world, producer, attempt, rng)
            if not commits:
                raise GivenUpError
            attempt.asked_s = world.loop.time()
    except FencedError:
        raise
    except (GivenUpError, TransactionAbortedError):
        world.tell(attempt, committed=False)
    except LogdError as error:
        if attempt is None or attempt.asked_s is None or not isinstance(error, OutcomeUnknownError):
            raise
        world.sometimes("outcome unknown")
        world.tell(attempt, committed=(await producer.last_transaction()).committed)
    else:
        world.tell(attempt, committed=True)


async def _send(
    world: TransactionWorld, producer: MemoryProducer, attempt: Attempt, rng: SimRng
) -> None:
    for (topic, partition), key, value in attempt.writes:
        delivery = await producer.send(topic, value, key=key, partition=partition)
        if rng.chance(0.5):
            attempt.offsets[value] = (await delivery).offset
        await world.pause(rng, world.pause_ms / 5)
        await dawdle(world, rng)


async def dawdle(world: TransactionWorld, rng: SimRng) -> None:
    """Now and then, go on with a transaction at about the moment of its timeout."""
    if world.producing and rng.chance(world.dawdle_chance):
        await world.client_clock.sleep_ms(world.timeout_ms * rng.uniform(0.9, 1.2))


async def copy(world: TransactionWorld, transactional_id: str, name: str, rng: SimRng) -> None:
    """Read, process and write, as a member of the group."""
    producer = new_producer(world, transactional_id, name, rng)
    consumer = new_consumer(
        world,
        name,
        rng,
        LIST,
        group_id=GROUP,
        session_timeout_ms=rng.choice((400, 1_500)),
        rebalance_timeout_ms=1_000,
    )

    async def handle(record) -> None:
        place = (LIST, record.partition)
        world.notes.reads.append(Read(world.loop.time(), place, record.offset, record.value))
        await producer.send(COPIES, record.value, partition=0)
        await dawdle(world, rng)

    try:
        await consumer.run(handle, producer=producer, max_records=rng.choice((3, None)))
    finally:
        await asyncio.gather(producer.engine.close(), consumer.engine.close())


class Reader:
    """A `read_committed` consumer of some partitions, each from an offset on."""

    def __init__(self, world: TransactionWorld, name: str, starts: dict[Place, int]) -> None:
        self.starts = starts
        self.reads: list[Read] = []
        self._world = world
        self._consumer = new_consumer(world, name, world.rng.child(name))
        fetcher = self._consumer.engine.fetcher
        fetcher.assign([TopicPartition(*place) for place in starts])
        for place, offset in starts.items():
            fetcher.seek(TopicPartition(*place), offset)

    async def run(self) -> None:
        """Never returns."""
        while True:
            await self._read(10.0)

    async def read_to(self, ends: dict[Place, int]) -> None:
        """Then it is closed."""
        reader = self._consumer.engine.fetcher.reader
        while any((reader(TopicPartition(*it)).position or 0) < ends[it] for it in self.starts):
            await self._read(0.02)
        await self._consumer.engine.close()

    async def _read(self, timeout_s: float) -> None:
        with contextlib.suppress(TimeoutError):
            for tp, records in (await self._consumer.getmany(timeout=timeout_s)).items():
                now_s, place = self._world.loop.time(), (tp.topic, tp.partition)
                self.reads += [Read(now_s, place, each.offset, each.value) for each in records]
