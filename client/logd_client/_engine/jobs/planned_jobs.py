"""Adds jobs in batches whose numbers are fixed ahead, so that another process can repeat them."""

from __future__ import annotations

import asyncio
import builtins
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from logd_proto.v1 import log_pb2
from logd_wire import BatchBuilder, Compression, partition_for_key
from logd_wire.errors import (
    LogdError,
    NotLeaderError,
    OutOfOrderSequenceError,
    RecordTooLargeError,
    TimeoutError,
    UnknownTopicError,
)
from logd_wire.limits import BASE_BATCH_BYTES_MAX, BASE_RECORD_BYTES_MAX, PART_BYTES

from logd_client._core.metadata import TopicState
from logd_client._core.producer.sequences import SEQUENCE_MASK
from logd_client._engine.admin.engine import AdminEngine
from logd_client._engine.jobs.envelope import NewJob
from logd_client._engine.jobs.flows import Flow
from logd_client._engine.jobs.queue_setup import Declaration, declare
from logd_client._engine.ports import Clock, Rng
from logd_client._errors import from_proto
from logd_client._transport.methods import INIT_PRODUCER_ID, PRODUCE

#: The leader decodes a whole batch to hand out one job of it.
_BATCH_BYTES: Final = 64 * 1024
_METADATA_AGE_MS: Final = 5_000
_ANSWER_S: Final = 10.0


class Planned(NamedTuple):
    """One batch: its place in a producer's sequence, and the numbers of its jobs."""

    topic_id: str
    partition: int
    producer_id: int
    epoch: int
    sequence: int
    rows: list[int]


class JobSender:
    """The I/O side of a relay's jobs. Each call takes the jobs of one queue, by their numbers.

    A plan has at most one batch for each partition, and the next follows only when it is settled.
    """

    def __init__(self, admin: AdminEngine, clock: Clock, rng: Rng) -> None:
        self._admin, self._cluster = admin, admin.cluster
        self._clock, self._rng = clock, rng
        #: By queue, the declaration in force and when its metadata was read.
        self._declared: dict[str, tuple[Declaration, float]] = {}
        #: By topic id and partition: producer id, epoch and the next sequence.
        self._next: dict[tuple[str, int], tuple[int, int, int]] = {}

    async def reach(self) -> str:
        """The cluster's id. Raises unless a node answers."""
        await self._cluster.refresh([])
        return self._cluster.metadata.cluster_id

    async def leaderless(self, names: list[str]) -> list[str]:
        """The topics among `names` with a partition that has no leader."""
        await self._cluster.refresh(names)
        return [
            topic.name
            for topic in map(self._cluster.metadata.topic, names)
            if topic and any(each.leader_id < 0 for each in topic.partitions.values())
        ]

    async def plan(self, jobs: Mapping[int, NewJob]) -> list[Planned]:
        """Batches for the first of `jobs`: a flow, or as many plain ones as fit."""
        number, first = next(iter(jobs.items()))
        topic = await self._topic(_queue_of(first))
        if first[0].children:
            flow = Flow(first, self._rng)
            partition = flow.partition(await self._partition_counts(flow))
            chosen = {partition: [number]}
        else:
            chosen = _by_partition(jobs, len(topic.partitions))
        plan = []
        for partition, rows in chosen.items():
            place = (topic.topic_id.hex(), partition)
            producer_id, epoch, sequence = self._next.get(place) or await self._new_producer()
            self._next[place] = (
                producer_id,
                epoch,
                (sequence + _count(rows, jobs)) & SEQUENCE_MASK,
            )
            plan.append(Planned(*place, producer_id, epoch, sequence, rows))
        return plan

    async def take_back(self, plan: Sequence[Planned]) -> None:
        """Use the sequences of the last plan again. Nobody else may have seen it."""
        for batch in plan:
            self._next[batch[:2]] = batch[2:5]

    async def send(
        self, plan: Sequence[Planned], jobs: Mapping[int, NewJob]
    ) -> list[LogdError | None]:
        """The error of each batch. OutOfOrderSequenceError: it needs a new plan."""
        if not jobs:
            return [None] * len(plan)
        topic = await self._topic(_queue_of(next(iter(jobs.values()))))
        return await asyncio.gather(*(self._outcome(topic, batch, jobs) for batch in plan))

    async def _outcome(
        self, topic: TopicState, batch: Planned, jobs: Mapping[int, NewJob]
    ) -> LogdError | None:
        try:
            if topic.topic_id.hex() != batch.topic_id:
                raise OutOfOrderSequenceError(f"queue {topic.name!r} was deleted and made again")
            if own := [jobs[number] for number in batch.rows if number in jobs]:
                records = (await self._builder(topic, own)).build(
                    producer_id=batch.producer_id,
                    producer_epoch=batch.epoch,
                    base_sequence=batch.sequence,
                )
                await self._produce(topic.name, batch, records)
        except LogdError as error:
            # A batch that is refused leaves a gap in the sequence.
            self._next.pop(batch[:2], None)
            if declared := self._declared.get(topic.name):
                self._declared[topic.name] = (declared[0], float("-inf"))
            return error
        return None

    async def _builder(self, topic: TopicState, jobs: list[NewJob]) -> BatchBuilder:
        stamp, bytes_max = self._clock.wall_ms(), topic.batch_bytes_max or BASE_BATCH_BYTES_MAX
        if jobs[0][0].children:
            flow = Flow(jobs[0], self._rng)
            return flow.batch(await self._partition_counts(flow), stamp, bytes_max)
        builder = BatchBuilder(Compression.NONE, bytes_max)
        most = topic.record_bytes_max or BASE_RECORD_BYTES_MAX
        for job in jobs:
            envelope, value = job
            if (
                _size(job) > most
                or builder.append(stamp, envelope.key, value, envelope.headers) < 0
            ):
                raise RecordTooLargeError(
                    f"the job has {_size(job)} bytes, more than {most}",
                    hint=f"max.message.bytes of queue {topic.name!r} sets the limit",
                )
        return builder

    async def _produce(self, queue: str, batch: Planned, records: bytes) -> None:
        leader = self._cluster.metadata.leader(queue, batch.partition)
        if leader is None:
            raise NotLeaderError(f"{queue}[{batch.partition}] has no leader")
        entry = log_pb2.ProduceBatch(
            topic_id=bytes.fromhex(batch.topic_id),
            partition=batch.partition,
            leader_epoch=leader.epoch,
            acks=-1,
        )
        if len(records) > BASE_BATCH_BYTES_MAX:
            entry.size = len(records)
        else:
            entry.records = records
        stream = await self._cluster.connection(leader.address).open_stream(PRODUCE)
        try:
            async with asyncio.timeout(_ANSWER_S + entry.size / PART_BYTES):
                await stream.write(log_pb2.ProduceRequest(batches=[entry]))
                for start in range(0, entry.size, PART_BYTES):
                    part = records[start : start + PART_BYTES]
                    await stream.write(log_pb2.ProduceRequest(part=part))
                response = await stream.read()
        except builtins.TimeoutError:
            self._cluster.connection(leader.address).doubt()
            raise TimeoutError(f"queue {queue!r} does not answer", broker=leader.address) from None
        finally:
            stream.cancel()
        if not isinstance(response, log_pb2.ProduceResponse) or not response.results:
            raise NotLeaderError("the node has ended the stream", broker=leader.address)
        if response.results[0].HasField("error"):
            raise from_proto(response.results[0].error, broker=leader.address)

    async def _new_producer(self) -> tuple[int, int, int]:
        timeout_ms = self._cluster.config.request_timeout_ms
        request = log_pb2.InitProducerIdRequest()
        answer = await self._cluster.ask(INIT_PRODUCER_ID, request, timeout_ms=timeout_ms)
        return answer.producer_id, answer.producer_epoch, 0

    async def _partition_counts(self, flow: Flow) -> dict[str, int]:
        return {queue.name: len((await self._topic(queue)).partitions) for queue in flow.queues}

    async def _topic(self, queue: Declaration) -> TopicState:
        """Bring the queue into force at its first use, and again if it was deleted."""
        name, metadata, now_ms = queue.name, self._cluster.metadata, self._clock.monotonic_ms()
        declared, read_ms = self._declared.get(name, (None, 0.0))
        before = topic = metadata.topic(name)
        if declared == queue and now_ms - read_ms > _METADATA_AGE_MS:
            await self._cluster.refresh([name])
            self._declared[name], topic = (queue, now_ms), metadata.topic(name)
        is_same = before is not None and topic is not None and topic.topic_id == before.topic_id
        if declared == queue and is_same and topic is not None and topic.error is None:
            return topic
        self._declared.pop(name, None)
        topic_id = bytes.fromhex((await declare(self._admin, queue)).id)
        await self._cluster.refresh([name])
        topic = metadata.topic(name)
        if topic is None or topic.topic_id != topic_id or not topic.partitions:
            raise UnknownTopicError(f"queue {name!r} is not known on all nodes yet")
        self._declared[name] = (queue, now_ms)
        return topic

    async def close(self) -> None:
        await self._admin.close()


def _queue_of(job: NewJob) -> Declaration:
    return job.envelope.declaration or Declaration(job.envelope.queue, {})


def _size(job: NewJob) -> int:
    envelope, value = job
    headers = sum(len(name) + len(text or b"") for name, text in envelope.headers)
    return len(envelope.key or b"") + len(value) + headers


def _count(rows: Sequence[int], jobs: Mapping[int, NewJob]) -> int:
    """The records of these jobs and of their descendants."""
    members = [jobs[number] for number in rows]
    for envelope, _ in members:
        members.extend(envelope.children)
    return len(members)


def _by_partition(jobs: Mapping[int, NewJob], partitions: int) -> dict[int, list[int]]:
    """The first jobs, up to a flow, another declaration or a full batch."""
    queue = _queue_of(next(iter(jobs.values())))
    chosen: dict[int, list[int]] = {}
    sizes: dict[int, int] = {}
    for number, job in jobs.items():
        envelope = job.envelope
        partition = partition_for_key(envelope.chooser() or b"", partitions)
        sizes[partition] = sizes.get(partition, 0) + _size(job)
        is_full = partition in chosen and sizes[partition] > _BATCH_BYTES
        if is_full or envelope.children or _queue_of(job) != queue:
            break
        chosen.setdefault(partition, []).append(number)
    return chosen
