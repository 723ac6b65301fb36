"""A job on its way to its queue."""

from __future__ import annotations

from typing import NamedTuple

from logd_wire import Headers

from logd_client._core.job_deduplication import Deduplication
from logd_client._core.jobs.job_types import ANY, Codec
from logd_client._engine.jobs.queue_setup import Declaration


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
    #: The option, until the job's data are known. `deduplicated` turns it into headers.
    deduplication: Deduplication | None = None
    deduplication_id: bytes | None = None

    def deduplicated(self, task: str, value: bytes) -> Envelope:
        """The envelope of a job with these data. Raises ConfigError."""
        if self.deduplication is None:
            return self
        dedup_id = self.deduplication.id_for(task, value)
        headers = (*self.headers, *self.deduplication.headers(dedup_id))
        return self._replace(headers=headers, deduplication=None, deduplication_id=dedup_id)

    def chooser(self) -> bytes | None:
        """What chooses the partition: the key, else the deduplication id, else the id."""
        if self.key is not None:
            return self.key
        return self.deduplication_id or (None if self.id is None else self.id.encode())


Outgoing = tuple[Envelope, bytes]
