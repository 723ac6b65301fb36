"""A producer that speaks protocol V1, as Java 3 and librdkafka do.

It calls the services that the Kafka port calls, and numbers its connections as the port does. It
keeps its epoch from one transaction to the next, but takes a new one after a lost batch.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from contextvars import copy_context
from dataclasses import dataclass
from functools import partial

from logd_client._engine.coordinator import passes
from logd_wire.batch import TRANSACTIONAL_BIT
from logd_wire.errors import ErrorCode, LogdError, NetworkError, OutcomeUnknownError

from logd.groups import Commit, InTransaction, OffsetToCommit
from logd.model.transactions import ProducerEpoch, Transactional
from logd.node.node import Node
from logd.node.services.produce_writer import Batch
from logd.observe import RequestMeters
from logd.testing.loop import OWNER
from logd.testing.process import SimProcess
from logd.testing.rng import SimRng
from tests.sim.transactions.clients import dawdle
from tests.sim.transactions.world import Attempt, TransactionWorld, Write
from tests.support.rights import ROOT
from tests.unit.wire import twin

#: Takes the node and the number of the connection.
Request = Callable[[Node, int], Awaitable]
TIMEOUT_S = 3.0


@dataclass(slots=True)
class _Connection:
    process: SimProcess
    node: Node
    number: int


class OlderProducer:
    """One life. Its transactions also commit an offset, for a group with the id's name."""

    def __init__(
        self,
        processes: Mapping[int, SimProcess],
        world: TransactionWorld,
        transactional_id: str,
        rng: SimRng,
    ) -> None:
        self._processes, self._world, self._id, self._rng = processes, world, transactional_id, rng
        self._named = Transactional(transactional_id, adds=False)
        self._list_id = world.topics[0].topic_id
        self._connections: dict[str, _Connection] = {}
        self._producer: ProducerEpoch | None = None
        self._sequences: Counter[tuple[bytes, int]] = Counter()

    async def run(self) -> None:
        world = self._world
        await self._initialize()
        while world.producing:
            if self._rng.chance(0.3):
                await self._fetch_offset()
            attempt = world.attempt(self._id, self._rng)
            try:
                await self._fill(attempt)
            except LogdError as error:
                world.trace(f"{attempt.name}: {error}")
                world.tell(attempt, committed=False)
                await self._initialize()
            else:
                await self._end(attempt, commit=self._rng.chance(0.6))
            await world.pause(self._rng, world.pause_ms)

    # --- transactions ------------------------------------------------------------------------

    async def _initialize(self) -> None:
        said, timeout_ms = self._producer, self._world.timeout_ms
        told = await self._to_coordinator(
            lambda node, _: node.services.transactions.initialize(ROOT, self._id, timeout_ms, said)
        )
        connection = self._connections["coordinator"]
        connection.number = connection.node.services.transactions.new_connection()
        self._producer = told.producer
        self._sequences.clear()

    async def _fill(self, attempt: Attempt) -> None:
        added = set()
        for write in attempt.writes:
            if write.place not in added:
                added.add(write.place)
                await self._add(write)
            attempt.offsets[write.value] = await self._send(write)
            await self._world.pause(self._rng, self._world.pause_ms / 5)
            await dawdle(self._world, self._rng)
        if self._rng.chance(0.4):
            attempt.group_offset = len(self._world.notes.attempts)
            await self._send_offset(attempt.group_offset)
        await dawdle(self._world, self._rng)

    async def _add(self, write: Write) -> None:
        named = (ROOT, self._id, self._producer, [write.place])
        (refusal,) = await self._to_coordinator(
            lambda node, number: node.services.transactions.add_partitions(
                *named, connection=number
            )
        )
        if refusal is not None:
            raise refusal

    async def _send(self, write: Write) -> int:
        (name, partition), producer = write.place, self._producer
        topic_id = self._image().topic_ids.get(name, bytes(16))
        records = twin.batch_bytes(
            twin.record_bytes(0, 0, write.key, write.value),
            attributes=TRANSACTIONAL_BIT,
            producer_id=producer.producer_id,
            producer_epoch=producer.epoch,
            base_sequence=self._sequences[topic_id, partition],
        )
        self._sequences[topic_id, partition] += 1

        async def leader() -> int:
            return self._image().topic(topic_id).partition(partition).leader_id

        async def produce(node: Node, _: int) -> int:
            results = asyncio.Queue()
            writer = node.services.records.writer(
                ROOT,
                lambda _, result: results.put_nowait(result),
                meter=RequestMeters().of("Produce"),
                where="Produce",
            )
            await writer.write([Batch(0, topic_id, partition, -1, -1, records, self._named)])
            if isinstance(result := await results.get(), LogdError):
                raise result
            return result.base_offset

        tries = self._rng.choice((1, 8))
        return await self._ask(str(write.place), leader, "late_batches", produce, tries)

    async def _send_offset(self, offset: int) -> None:
        named = (ROOT, self._id, self._producer, self._id)
        await self._to_coordinator(
            lambda node, number: node.services.transactions.add_offsets(*named, connection=number)
        )
        commit = Commit(
            self._id,
            "",
            -1,
            (OffsetToCommit(self._list_id, 0, offset),),
            transaction=InTransaction(self._named, *self._producer),
        )

        async def send(node: Node, _: int) -> None:
            (refusal,) = await node.services.groups.begin_commit(ROOT, commit)
            if refusal is not None:
                raise refusal

        # Once only: a late copy could join the next transaction of the epoch, as on Kafka.
        await self._ask("group", self._group_coordinator, "late_offsets", send, 1)

    async def _fetch_offset(self) -> None:
        asked_s = self._world.loop.time()

        def fetch(node: Node, _: int) -> Awaitable:
            return node.services.groups.fetch_offsets(
                ROOT, self._id, None, as_given=True, require_stable=True
            )

        with contextlib.suppress(LogdError):
            found = await self._ask("group", self._group_coordinator, "", fetch, 1)
            self._world.sometimes("stable offset fetched")
            self._world.notes.fetched.append(
                (asked_s, self._id, found[0].offset if found else None)
            )

    async def _end(self, attempt: Attempt, *, commit: bool) -> None:
        world, named = self._world, (ROOT, self._id, self._producer)
        if commit:
            attempt.asked_s = world.loop.time()
        try:
            await self._to_coordinator(
                lambda node, number: node.services.transactions.end(
                    *named, commit=commit, raises_epoch=False, connection=number
                )
            )
        except LogdError as error:
            if error.code is ErrorCode.INVALID_TRANSACTION_STATE:
                world.problems.append(f"end-refused: {attempt.name}: {error}")
            if error.code is not ErrorCode.TRANSACTION_ABORTED:
                raise
            world.tell(attempt, committed=False)
            await self._initialize()
        else:
            world.tell(attempt, committed=commit)

    # --- connections -------------------------------------------------------------------------

    def _any(self) -> _Connection:
        up = [node_id for node_id, each in self._processes.items() if each.up]
        return self._connect(self._rng.choice(up) if up else -1)

    def _image(self):
        return self._any().node.broker.image

    def _connect(self, node_id: int) -> _Connection:
        process = self._processes.get(node_id)
        if process is None or not process.up:
            raise NetworkError("connection refused")
        node = process.node
        return _Connection(process, node, node.services.transactions.new_connection())

    async def _coordinator(self) -> int:
        found = await self._deliver(
            self._any(), lambda node, _: node.services.transactions.find(ROOT, self._id)
        )
        return found.leader_id

    async def _group_coordinator(self) -> int:
        found = await self._deliver(self._any(), lambda node, _: node.broker.groups.find(self._id))
        return found.leader_id

    def _to_coordinator(self, request: Request) -> Awaitable:
        return self._ask("coordinator", self._coordinator, "late_ends", request, 100)

    async def _ask(
        self, role: str, find: Callable[[], Awaitable[int]], kind: str, request: Request, tries: int
    ):
        """A request is repeated over a new connection, as the old one is given up."""
        for count in itertools.count(1):
            try:
                if role not in self._connections:
                    self._connections[role] = self._connect(await find())
                send = partial(self._deliver, self._connections[role], request)
                return await self._world.network.call(kind, send, send)
            except LogdError as error:
                self._world.trace(f"{self._id} to {role}: {error}")
                self._connections.pop(role, None)
                if count == tries or not (passes(error) or isinstance(error, OutcomeUnknownError)):
                    raise
            await self._world.client_clock.sleep_ms(min(5 * count**2, 300))
        raise AssertionError

    async def _deliver(self, connection: _Connection, request: Request):
        """The request runs as a task of the node, and ends with it."""
        world, node = self._world, connection.node
        await asyncio.sleep(world.network.draw_delay())
        if not connection.process.up or connection.process.node is not node:
            raise NetworkError("connection lost")
        context = copy_context()
        context.run(OWNER.set, node)
        task = world.loop.create_task(request(node, connection.number), context=context)
        task.add_done_callback(lambda done: done.cancelled() or done.exception())
        await asyncio.wait([task], timeout=TIMEOUT_S)
        await asyncio.sleep(world.network.draw_delay())
        if not task.done() or task.cancelled():
            raise NetworkError("no answer")
        return task.result()
