"""A job on its way to its queue."""

from __future__ import annotations

from typing import NamedTuple

from logd_wire import Headers

from logd_client._core.job_types import ANY, Codec
from logd_client._engine.queue_setup import Declaration


class Envelope(NamedTuple):
    """All of a job's record but its data, how its result is read, and its place in a flow."""

    queue: str
    headers: Headers
    key: bytes | None = None
    id: str | None = None
    result: Codec = ANY
    #: How its app wants the queue.
    declaration: Declaration | None = None
    #: Counts only while the job is a child.
    on_failure: str | None = None
    children: tuple[tuple[Envelope, bytes], ...] = ()
    #: The SQL transaction in which it goes to the outbox.
    tx: object = None


Outgoing = tuple[Envelope, bytes]
