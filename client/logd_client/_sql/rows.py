"""The rows of the outbox: how records and jobs are written into it, and read back."""

from __future__ import annotations

import dataclasses
import json
import uuid
from typing import Any, Final, NamedTuple, cast

from logd_wire import Headers, job_headers
from logd_wire.errors import ConfigError, InvalidRecordError, RecordTooLargeError
from logd_wire.limits import (
    HEADER_BYTES_MAX,
    HEADERS_MAX,
    KEY_BYTES_MAX,
    PARTITIONS_PER_TOPIC_MAX,
    RECORD_BYTES_MAX,
)
from logd_wire.names import check_topic_name
from logd_wire.platform.clock import wall_ms

from logd_client._config import integer
from logd_client._core.jobs.job_types import ANY, NEVER, Codecs
from logd_client._engine.jobs.envelope import Envelope, NewJob
from logd_client._engine.jobs.queue_setup import Declaration
from logd_client._sql.alchemy import AlchemyLink
from logd_client._sql.connection import PooledConnection
from logd_client._sql.link import Link
from logd_client._sql.tables import checked_name
from logd_client.serializers import serialized, wire_headers
from logd_client.values import HeadersLike

#: The jobs of a queue are in the outbox that is named by this and the queue.
JOBS: Final = "queue:"
CHANNEL: Final = "logd_outbox"
COLUMNS: Final = "topic, partition, key, value, headers, job, created_ms"
_INSERT: Final = (
    f"INSERT INTO logd_outbox (outbox, size, {COLUMNS}) VALUES ({', '.join(['%s'] * 9)})"
)
_SETTING: Final = "CAST(nullif(current_setting('logd.notify', true), '') AS boolean)"
#: Whether joined transactions notify the relay. PostgreSQL cannot prepare one that has, and nothing
#: tells beforehand whether the application will commit in two phases.
NOTIFIES: Final = f"coalesce({_SETTING}, current_setting('max_prepared_transactions') = '0')"
_OWN_NOTIFIES: Final = f"coalesce({_SETTING}, true)"
_INSERT_AND_NOTIFY: Final = (
    f"WITH added AS ({_INSERT} RETURNING {{id}}) "
    f"SELECT *, CASE WHEN {{notifies}} THEN pg_notify('{CHANNEL}', '') IS NULL END FROM added"
)


class Row(NamedTuple):
    """A record or a job in the outbox. `headers` and `job` are JSON."""

    id: int
    topic: str
    partition: int | None
    key: bytes | None
    value: bytes | None
    headers: str
    #: The declaration of a job's queue, and its children.
    job: str | None
    created_ms: int

    def wire_headers(self) -> Headers:
        return _headers_from(json.loads(self.headers))

    def outgoing(self) -> NewJob:
        """The job, with what is left of its delay."""
        waited_ms = max(0, wall_ms() - self.created_ms)
        headers = tuple(
            (
                name,
                b"%d" % max(0, int(text or 0) - waited_ms) if name == job_headers.DELAY else text,
            )
            for name, text in self.wire_headers()
        )
        return NewJob(
            _envelope_from(headers, self.key, json.loads(self.job or "")), self.value or b""
        )


def record_row(
    topic: str, value: object, key: object, headers: HeadersLike | None, partition: int | None
) -> tuple[str, Row]:
    """A record's id and row. Raises LogdError for what no topic would take."""
    check_topic_name(checked_name("the topic", topic))
    if partition is not None:
        integer("partition", partition, 0, PARTITIONS_PER_TOPIC_MAX - 1)
    own = wire_headers(headers or ())
    if not (record_id := dict(own).get(job_headers.ID)):
        record_id = uuid.uuid4().hex.encode()
        own = (*own, (job_headers.ID, record_id))
    row = _row(topic, _bytes_of("key", key), _bytes_of("value", value), own)
    return record_id.decode(errors="replace"), row._replace(partition=partition)


def with_id(job: NewJob) -> NewJob:
    """A job's id fixes its partition, and finds it once it is added."""
    envelope, value = job
    if envelope.id is not None:
        return job
    job_id = uuid.uuid4().hex
    headers = (*envelope.headers, (job_headers.ID, job_id.encode()))
    return NewJob(envelope._replace(id=job_id, headers=headers), value)


def job_row(job: NewJob) -> Row:
    envelope, value = job
    row = _row(checked_name("the queue", envelope.queue), envelope.key, value, envelope.headers)
    return row._replace(job=json.dumps(_plain_job(envelope)))


async def insert(link: Link, outbox: str, row: Row) -> None:
    size = len(row.key or b"") + len(row.value or b"") + len(row.headers) + len(row.job or "")
    values = (outbox, size, *row[1:])
    if link.is_sqlite:
        await link.run(_INSERT, *values)
    elif isinstance(link, AlchemyLink) and (session := await link.unflushed_session()):
        added = await link.run(_INSERT_AND_NOTIFY.format(id="id", notifies=NOTIFIES), *values)
        link.renumber_after_flush(session, outbox, added.rows[0][0])
    else:
        # Returning the id would take the privilege to read the table.
        notifies = _OWN_NOTIFIES if isinstance(link, PooledConnection) else NOTIFIES
        await link.run(_INSERT_AND_NOTIFY.format(id="0", notifies=notifies), *values)


def checked_outbox(name: object) -> str:
    checked = checked_name("the name of an outbox", name)
    if checked.startswith(JOBS):
        raise ConfigError(f"names that begin with {JOBS!r} are for jobs", hint="choose another")
    return checked


def _row(topic: str, key: bytes | None, value: bytes | None, headers: Headers) -> Row:
    try:
        header_bytes = sum(len(name.encode()) + len(text or b"") for name, text in headers)
    except UnicodeEncodeError as error:
        raise InvalidRecordError(f"the name of a header is not text: {error}") from None
    for what, size, most in (
        ("headers", len(headers), HEADERS_MAX),
        ("bytes of headers", header_bytes, HEADER_BYTES_MAX),
        ("bytes of key", len(key or b""), KEY_BYTES_MAX),
        ("bytes", len(key or b"") + len(value or b"") + header_bytes, RECORD_BYTES_MAX),
    ):
        if size > most:
            raise RecordTooLargeError(
                f"the record has {size} {what}, more than {most}", hint="it was not added"
            )
    return Row(-1, topic, None, key, value, json.dumps(_plain_headers(headers)), None, wall_ms())


def _bytes_of(what: str, value: object) -> bytes | None:
    if value is None or isinstance(value, bytes):
        return value
    if isinstance(value, bytearray | memoryview):
        return bytes(value)
    if isinstance(value, str):
        return serialized(what, str.encode, value)
    return serialized(what, _key_text if what == "key" else _json, value)


def _key_text(key: object) -> bytes:
    """A key that is a string in JSON, such as a UUID, has no quotes: it equals the `str` of it."""
    data = _json(key)
    return str(json.loads(data)).encode() if data.startswith(b'"') else data


def _json(value: object) -> bytes:
    text = json.dumps(
        value, separators=(",", ":"), ensure_ascii=False, allow_nan=False, default=_plain
    )
    return text.encode()


def _plain(value: object) -> object:
    """What JSON has no type for is written as it is in the arguments of a task."""
    if dataclasses.is_dataclass(type(value)):
        return {it.name: getattr(value, it.name) for it in dataclasses.fields(cast("Any", value))}
    # A driver may return a subclass, as asyncpg does for UUID.
    for kind in type(value).__mro__[:-1]:
        if (codec := Codecs().of(kind)) not in (NEVER, ANY):
            return codec.write(value)
    raise TypeError(f"a {type(value).__name__} has no form in JSON; convert it first")


# ---- JSON, in which each byte is one character ---------------------------------------------------


def _text(data: bytes | None) -> str | None:
    return None if data is None else data.decode("latin-1")


def _data(text: str | None) -> bytes | None:
    return None if text is None else text.encode("latin-1")


def _plain_headers(headers: Headers) -> list[tuple[str, str | None]]:
    return [(name, _text(value)) for name, value in headers]


def _headers_from(plain: list[list[Any]]) -> Headers:
    return tuple([(name, _data(text)) for name, text in plain])


def _plain_job(envelope: Envelope) -> dict[str, Any]:
    queue = envelope.declaration or Declaration(envelope.queue, {})
    # A queue that an AMQP client has declared may have any other name.
    if not queue.name.isprintable():
        check_topic_name(queue.name)
    children = [
        {
            "headers": _plain_headers(child.headers),
            "key": _text(child.key),
            "value": _text(value),
            "on_failure": child.on_failure,
            **_plain_job(child),
        }
        for child, value in envelope.children
    ]
    return {"queue": [queue.name, dict(queue.settings), queue.partitions], "children": children}


def _envelope_from(headers: Headers, key: bytes | None, plain: dict[str, Any]) -> Envelope:
    queue, job_id = Declaration(*plain["queue"]), dict(headers).get(job_headers.ID)
    children = tuple(
        NewJob(
            _envelope_from(_headers_from(child["headers"]), _data(child["key"]), child),
            child["value"].encode("latin-1"),
        )
        for child in plain["children"]
    )
    return Envelope(
        queue.name,
        headers,
        key,
        job_id.decode() if job_id else None,
        declaration=queue,
        on_failure=plain.get("on_failure"),
        children=children,
        deduplication_id=dict(headers).get(job_headers.DEDUP),
    )
