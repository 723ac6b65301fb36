"""Carries one session to whichever node leads its partition."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from functools import partial
from typing import Final, Protocol

from logd_proto.v1 import queue_pb2
from logd_wire import decode_batch
from logd_wire.errors import LogdError
from logd_wire.limits import BATCH_BYTES_MAX

from logd_client._core.backoff import METADATA_BACKOFF, Backoff
from logd_client._core.jobs.work_session import SILENT_MS, Frame, JobRun, WorkSession
from logd_client._core.metadata import Leader
from logd_client._engine.cluster import ASK_TIMEOUT_MS, Cluster
from logd_client._engine.jobs.work_streams import Lane, LaneCallbacks, WorkStreams
from logd_client._engine.ports import Rng
from logd_client._transport.methods import QUEUE_RENEW

#: A failover is over within so many quick tries; later ones are further apart.
_QUICK_TRIES: Final = 100


class LinkOwner(Protocol):
    """What a link needs of its worker."""

    name: str
    schedules: bytes
    cluster: Cluster
    rng: Rng
    streams: WorkStreams
    now_ms: Callable[[], float]

    def attend_by(self, link: WorkLink, when_ms: float) -> None: ...
    def received(self, link: WorkLink, runs: list[JobRun], batch: bytes) -> None: ...
    def broken(self, link: WorkLink, error: LogdError) -> None: ...


class WorkLink:
    """The driver of one session, on a stream to its partition's leader.

    `attend` does whatever is due.
    """

    def __init__(self, owner: LinkOwner, session: WorkSession, topic_id: bytes) -> None:
        self.session = session
        self.topic_id = topic_id
        #: Streams that have broken since a leader last confirmed an attach.
        self.failures = 0
        self._owner = owner
        self._stream: Lane | None = None
        self._leader: Leader | None = None
        self._retry_ms = self._renew_ms = 0.0
        self._renewal: asyncio.Task[None] | None = None

    def attend(self, now_ms: float) -> float:
        """Open, feed or give up the stream, and return when to be called again."""
        session = self.session
        leader = self._owner.cluster.metadata.leader(session.queue, session.partition)
        if self._stream is not None:
            assert self._leader is not None
            has_moved = leader is not None and leader.address != self._leader.address
            # A leader ends the session soon after a break, so mere silence is given its full time.
            stream, conversation = self._stream, self._stream.stream.conversation
            silent_ms = session.silent_ms(now_ms)
            if silent_ms and session.needs_renewal(now_ms) and conversation.is_moving():
                self._begin_renewal(self._leader.address, now_ms)
            if silent_ms >= session.timeout_ms:
                conversation.cancel()
            elif has_moved:
                stream.cancel()
            elif session.has_frame(now_ms):
                stream.news()
        elif now_ms < self._retry_ms:
            return min(self._retry_ms, session.next_ms(now_ms))
        elif leader is not None and leader.topic_id == self.topic_id and not session.left:
            self._open(leader)
        return session.next_ms(now_ms)

    def lacks_leader(self, now_ms: float) -> bool:
        """Whether newer metadata could help."""
        is_down = self._stream is None or (self.failures > 0 and not self.session.attached)
        return is_down or self.session.silent_ms(now_ms) >= SILENT_MS

    def _begin_renewal(self, address: str, now_ms: float) -> None:
        if now_ms >= self._renew_ms and (self._renewal is None or self._renewal.done()):
            self._renewal = asyncio.create_task(self._renew(address), name="logd-client renewal")

    async def _renew(self, address: str) -> None:
        """Keep the session by a call that passes the jobs or results on its stream."""
        session, owner = self.session, self._owner
        request = queue_pb2.RenewRequest(
            queue=session.queue,
            partition=session.partition,
            session=session.number,
            attempt=session.attempt,
        )
        sent_ms = owner.now_ms()
        # The stream reports whatever is wrong with the leader or the session.
        with contextlib.suppress(LogdError):
            connection = owner.cluster.connection(address)
            if (await connection.call(QUEUE_RENEW, request, timeout_ms=ASK_TIMEOUT_MS)).renewed:
                session.renewed(request.attempt, sent_ms, owner.now_ms())
                owner.attend_by(self, owner.now_ms())
                return
        self._renew_ms = owner.now_ms() + SILENT_MS

    def _open(self, leader: Leader) -> None:
        self._leader = leader
        self.session.connect()
        callbacks = LaneCallbacks(
            self._due, self._heard, self._ended, partial(self._due, only_ping=True)
        )
        self._stream = self._owner.streams.open(leader.address, callbacks)

    def _due(self, *, only_ping: bool = False) -> queue_pb2.WorkRequest | None:
        frame = self.session.frame(self._owner.now_ms(), only_ping=only_ping)
        if frame is None:
            return None
        self._owner.attend_by(self, self.session.next_ms(self._owner.now_ms()))
        owner = self._owner
        return request_of(frame, self.topic_id, self.session.partition, owner.name, owner.schedules)

    def _heard(self, response: queue_pb2.WorkResponse) -> None:
        if not self.session.connected:
            return
        batch = response.records
        records = decode_batch(batch) if batch else ()
        runs = self.session.receive(response, self._owner.now_ms(), records)
        if self.session.attached:
            self.failures = 0
        self._owner.received(self, runs, batch)

    def _ended(self, error: LogdError) -> None:
        session, owner = self.session, self._owner
        self._stream = None
        session.disconnect()
        self.failures += 1
        if not owner.cluster.apply_hint(session.queue, self.topic_id, session.partition, error):
            backoff = METADATA_BACKOFF if self.failures < _QUICK_TRIES else Backoff()
            self._retry_ms = owner.now_ms() + backoff.delay_ms(self.failures, owner.rng)
        owner.broken(self, error)

    async def close(self) -> None:
        if self._stream is not None:
            await self._stream.close()
        if self._renewal is not None:
            self._renewal.cancel()
            await asyncio.wait([self._renewal])


def request_of(
    frame: Frame, topic_id: bytes, partition: int, worker: str = "", schedules: bytes = b""
) -> queue_pb2.WorkRequest:
    """`frame` as it travels."""
    request = queue_pb2.WorkRequest(
        sequence=frame.sequence,
        received=frame.received,
        window=frame.window,
        settled=list(frame.settled),
        ping=frame.ping,
        leave=frame.leave,
    )
    if frame.attach is not None:
        request.attach.CopyFrom(
            queue_pb2.WorkAttach(
                topic_id=topic_id,
                partition=partition,
                batch_bytes_max=BATCH_BYTES_MAX,
                worker=worker,
                schedules=schedules,
                patient=True,
                **frame.attach._asdict(),
            )
        )
    if any(frame.settled.values()):
        request.results.extend(frame.settled.values())
    for offset, retried in frame.retried.items():
        request.retried.add(offset=offset, **retried._asdict())
    for offset, failed in frame.failed.items():
        request.failed.add(offset=offset, **failed._asdict())
    for offset, reports in frame.progress.items():
        for value, is_log in reports:
            request.progress.add(offset=offset, value=value, is_log=is_log)
    return request
