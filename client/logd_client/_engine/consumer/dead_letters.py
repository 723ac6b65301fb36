"""Sends records that could not be handled to a topic of their own, with the cause in headers."""

from __future__ import annotations

import traceback
from typing import TYPE_CHECKING, Any, Final

from logd_wire import deferred
from logd_wire.errors import ClosedError, ErrorCode, UnknownTopicError
from logd_wire.limits import (
    BASE_RECORD_BYTES_MAX,
    BATCH_HEADER_BYTES,
    HEADER_BYTES_MAX,
    HEADERS_MAX,
    RECORD_FRAMING_BYTES_MAX,
)

from logd_client._engine.cluster import ClusterConfig
from logd_client._engine.ports import Clock, Rng
from logd_client._transport.api import Transport
from logd_client.values import Record

if TYPE_CHECKING:
    from logd_client._core.producer import accumulator
    from logd_client._engine.producer import engine as producer
else:
    # Most consumers never send. `on_error.DeadLetter` imports these.
    accumulator = deferred.module("logd_client._core.producer.accumulator")
    producer = deferred.module("logd_client._engine.producer.engine")

#: What an error says may be as long as the record, and more. The end of a traceback says more than
#: its beginning.
REASON_CHARACTERS_MAX: Final = 2_000
TRACEBACK_CHARACTERS_MAX: Final = 8_000
_HEADER_PREFIX: Final = "logd-dlq-"


class DeadLetters:
    """A producer that is made when first needed. On the I/O loop."""

    def __init__(
        self, transport: Transport, clock: Clock, rng: Rng, cluster: ClusterConfig
    ) -> None:
        self._transport = transport
        self._clock = clock
        self._rng = rng
        self._cluster = cluster
        self._engine: producer.ProducerEngine | None = None
        self._closed = False

    async def send(
        self,
        topic: str,
        record: Record[Any, Any],
        error: BaseException,
        failures: int,
        group_id: str | None = None,
    ) -> None:
        """Return once all in-sync replicas have it; raises why not. `record` as it came."""
        if self._closed:
            raise ClosedError("the consumer is closed")
        if self._engine is None:
            batching = accumulator.BatchingConfig(linger_ms=0)
            config = producer.ProducerConfig(
                cluster=self._cluster, batching=batching, waits_for_gone_partitions=False
            )
            self._engine = producer.ProducerEngine(self._transport, self._clock, self._rng, config)
        while True:
            try:
                return await send_dead_letter(
                    self._engine, topic, record, error, failures, group_id
                )
            except UnknownTopicError as refusal:
                # The producer knows the topic's new partitions by now, and chooses one of those.
                if refusal.code is not ErrorCode.UNKNOWN_PARTITION:
                    raise

    async def close(self) -> None:
        self._closed = True
        if self._engine is not None:
            await self._engine.close()


async def send_dead_letter(  # noqa: PLR0917 - takes the arguments of `DeadLetters.send`
    engine: producer.ProducerEngine,
    topic: str,
    record: Record[Any, Any],
    error: BaseException,
    failures: int,
    group_id: str | None = None,
) -> None:
    """`DeadLetters.send` with any producer."""
    queues = await engine.topic(topic)
    if len(record.value or b"") > queues.record_bytes_max:
        await engine.limit_has_risen(queues)
    # A dead letter that was sent back and has failed again carries only its latest cause.
    own = tuple(each for each in record.headers if not each[0].startswith(_HEADER_PREFIX))
    record = record._replace(headers=own)
    cause = _fitting(
        record, cause_headers(record, error, failures, group_id), queues.record_bytes_max
    )
    batch, index = await engine.send(
        topic, record.value, key=record.key, headers=(*record.headers, *cause)
    )
    await engine.wait(batch, index)


def cause_headers(
    record: Record[Any, Any], error: BaseException, failures: int, group_id: str | None
) -> tuple[tuple[str, bytes], ...]:
    """What went wrong, and with which record; what matters most comes first."""
    trace = "".join(traceback.format_exception(error))[-TRACEBACK_CHARACTERS_MAX:]
    kind = type(error)
    fields = {
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "group": group_id,
        "exception": f"{kind.__module__}.{kind.__qualname__}",
        "attempts": failures,
        "timestamp": record.timestamp_ms,
        "reason": str(error)[:REASON_CHARACTERS_MAX],
        "traceback": trace,
    }
    return tuple(
        (_HEADER_PREFIX + name, str(value).encode("utf-8", "replace"))
        for name, value in fields.items()
        if value is not None
    )


def _fitting(
    record: Record[Any, Any],
    cause: tuple[tuple[str, bytes], ...],
    bytes_max: int = BASE_RECORD_BYTES_MAX,
) -> list[tuple[str, bytes]]:
    """As much of `cause` as a record may have besides what it came with: rather too little is said
    of it than that it cannot be sent."""
    own = sum(len(name.encode()) + len(value or b"") for name, value in record.headers)
    if bytes_max > BASE_RECORD_BYTES_MAX:
        # A raised limit is also that of the batch.
        bytes_max -= BATCH_HEADER_BYTES + RECORD_FRAMING_BYTES_MAX
    room = min(
        HEADER_BYTES_MAX - own,
        bytes_max - own - len(record.key or b"") - len(record.value or b""),
    )
    found: list[tuple[str, bytes]] = []
    for name, value in cause:
        size = len(name) + len(value)
        if size <= room and len(record.headers) + len(found) < HEADERS_MAX:
            found.append((name, value))
            room -= size
    return found
