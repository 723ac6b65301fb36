"""A job on its way to its queue."""

from __future__ import annotations

from typing import NamedTuple

from logd_wire import Headers
from logd_wire.errors import ConfigError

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
    children: tuple[NewJob, ...] = ()
    #: The SQL transaction in which it goes to the outbox.
    tx: object = None
    #: The option, until the job's data are known. `deduplicated` turns it into headers.
    deduplication: Deduplication | None = None
    deduplication_id: bytes | None = None
    #: Of a schedule's job that is added by hand: the schedule's partition.
    partition: int | None = None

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


#: A `NewJob`, or a plain tuple of its fields. `send_many` makes plain ones, because a named tuple
#: for each job would add about a tenth to its CPU time.
EncodedJob = tuple[Envelope, bytes]


class NewJob(NamedTuple):
    """A job that is checked and encoded, for `Queue.add_many` or `after`."""

    envelope: Envelope
    value: bytes

    def after(self, *children: NewJob) -> NewJob:
        """The same job, held until these jobs have ended. It is added together with them."""
        envelope = self.envelope
        return NewJob(
            envelope._replace(children=envelope.children + checked_children(children)), self.value
        )


def checked_children(children: tuple[NewJob, ...]) -> tuple[NewJob, ...]:
    for child in children:
        if not isinstance(child, NewJob):
            raise ConfigError(
                f"a child cannot be of type {type(child).__name__}",
                hint="make it with task.job(…) or queue.job(…), and unpack a list with *",
            )
        if child.envelope.tx is not None:
            raise ConfigError("a child has the option tx", hint="give it to the flow's root alone")
        if child.envelope.deduplication_id:
            raise ConfigError(
                "a child has the option deduplication",
                hint="give it to the flow's root alone; deduplication=False overrides a task's",
            )
    return children
