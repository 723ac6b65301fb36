"""Tasks that go through the outbox of one of Django's databases."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator

from django.db import connections, transaction

from logd_client._core.job_format import ID
from logd_client._sql import joining, rows, tables, unsent
from logd_client._sql.joined_tables import schema_of_job
from logd_client._sql.modes import finish


@contextlib.contextmanager
def open_transaction(alias: str) -> Iterator[object]:
    """The connection of that database, in the caller's transaction or else in a new one."""
    connection = connections[alias]
    with contextlib.nullcontext() if connection.in_atomic_block else transaction.atomic(alias):
        yield connection


def find(alias: str, queue: str, job_id: str) -> unsent.UnsentRow | None:
    """The job, if it is still in the outbox."""
    link = joining.DjangoLink(connections[alias])
    link.schema = None if link.is_sqlite else finish(schema_of_job(link))
    # Another id could have the wildcards of LIKE.
    if not (re.fullmatch("[0-9a-f]+", job_id) and finish(tables.exist(link))):
        return None
    header = f'%["{ID}", "{job_id}"]%'
    found = finish(unsent.read(link, "outbox = %s AND headers LIKE %s", rows.JOBS + queue, header))
    return found[0] if found else None
