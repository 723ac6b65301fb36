"""Shows an application's tests what is in the outboxes, through their own transaction."""

from __future__ import annotations

from typing import NamedTuple

from logd_wire import Headers, job_headers

from logd_client._sql.link import Link
from logd_client._sql.rows import COLUMNS, Row


class UnsentRow(NamedTuple):
    """A record or a job that is in an outbox. A job's `topic` is its queue."""

    outbox: str
    topic: str
    partition: int | None
    key: bytes | None
    value: bytes | None
    headers: Headers
    #: The name of a job; None for a record.
    job: str | None
    #: Why a relay has set it aside; None: it waits.
    error: str | None
    #: When it was added, in milliseconds since the Unix epoch.
    created_ms: int


async def read(link: Link, condition: str = "1 = 1", *parameters: object) -> list[UnsentRow]:
    statement = (
        f"SELECT outbox, error, id, {COLUMNS} FROM logd_outbox WHERE {condition} ORDER BY id"
    )
    found = await link.run(statement, *parameters)
    return [_unsent(outbox, error, Row._make(row)) for outbox, error, *row in found.rows]


def _unsent(outbox: str, error: str | None, row: Row) -> UnsentRow:
    headers = row.wire_headers()
    # psycopg2 returns memoryviews.
    key, value = (None if data is None else bytes(data) for data in (row.key, row.value))
    job = row.job and (dict(headers).get(job_headers.NAME) or b"").decode()
    return UnsentRow(
        outbox, row.topic, row.partition, key, value, headers, job, error, row.created_ms
    )
