"""Tasks that go through the outbox of one of Django's databases."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator

from django.db import connections, transaction
from logd_wire import job_headers

from logd_client._sql import joining, rows, tables, unsent
from logd_client._sql.joined_tables import schema_of_job
from logd_client._sql.modes import finish


@contextlib.contextmanager
def open_transaction(alias: str) -> Iterator[object]:
    """The connection of that database, in the caller's transaction or else in a new one."""
    connection = connections[alias]
    with contextlib.nullcontext() if connection.in_atomic_block else transaction.atomic(alias):
        yield connection


def find(alias: str, queue: str | None, job_id: str) -> tuple[str, unsent.UnsentRow] | None:
    """The job and its queue, if it is still in the outbox. Without `queue`, all are searched."""
    link = joining.DjangoLink(connections[alias])
    link.schema = None if link.is_sqlite else finish(schema_of_job(link))
    if not (re.fullmatch("[a-zA-Z0-9_-]+", job_id) and finish(tables.exist(link))):
        return None
    condition, values = "headers LIKE %s", [f'%["{job_headers.ID}", "{job_id}"]%']
    if queue is not None:
        condition, values = f"outbox = %s AND {condition}", [rows.JOBS + queue, *values]
    for row in finish(unsent.read(link, condition, *values)):
        # LIKE takes `_` for any character, and in SQLite it ignores case.
        if (
            row.outbox.startswith(rows.JOBS)
            and dict(row.headers).get(job_headers.ID) == job_id.encode()
        ):
            return row.outbox.removeprefix(rows.JOBS), row
    return None
