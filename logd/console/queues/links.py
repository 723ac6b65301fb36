"""The queue that a request names, with the URLs and commands of its jobs."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from logd_client.aio import StoredJob
from logd_client.queue_values import JobInfo, JobNotFoundError, QueueCounts
from logd_wire.errors import ConfigError, InvalidRequestError, UnknownTopicError

from logd.console.web import Problem, Visit, command

_ID_BYTES_MAX: Final = 255
#: Each condition is tried on every failed job, on the loop that all visitors share.
_CONDITIONS_MAX: Final = 16
_CONDITION_CHARACTERS_MAX: Final = 1_000
#: In the order of a job's life.
TONES: Final = {
    "waiting": "",
    "leased": "info",
    "delayed": "warn",
    "held": "warn",
    "failed": "bad",
    "done": "ok",
}


def line(verb: str, *arguments: str, options: Sequence[str] = (), group: str = "queue") -> str:
    """A command whose arguments stay arguments, even if they begin with a dash."""
    if any(each.startswith("-") for each in arguments):
        return command(group, verb, *options, "--", *arguments)
    return command(group, verb, *arguments, *options)


def conditions(visit: Visit) -> list[str]:
    """The values of `where`. Raises Problem."""
    where = visit.texts("where")
    if len(where) > _CONDITIONS_MAX or any(len(each) > _CONDITION_CHARACTERS_MAX for each in where):
        raise Problem(
            400,
            "`where` is too long.",
            hint=f"Give up to {_CONDITIONS_MAX} conditions of up to "
            f"{_CONDITION_CHARACTERS_MAX:,} characters.",
        )
    return where


class NamedQueue:
    """The queue in the path of a visit."""

    def __init__(self, visit: Visit) -> None:
        self._visit = visit
        self.name = visit.path["name"]
        self.admin = visit.admin.queue(self.name)

    async def counts(self) -> QueueCounts:
        """Raises Problem if there is no such queue."""
        try:
            return await self.admin.counts()
        except (UnknownTopicError, InvalidRequestError, ConfigError) as error:
            is_topic = error.message.endswith("is not a queue")
            hint = "A topic has this name." if is_topic else "`logd queue list` names the queues."
            raise Problem(404, f"There is no queue {self.name!r}.", hint=hint) from None

    async def job(self, job_id: str) -> StoredJob:
        """A job of `?partition=`. `?at=` is where the page saw it: an id may be given anew."""
        await self.counts()
        partition = self._visit.integer("partition", None, high=2**31 - 1)
        try:
            found = await self.admin.get(job_id, partition=partition)
        except ConfigError as error:
            if partition is not None or len(job_id.encode(errors="replace")) > _ID_BYTES_MAX:
                raise JobNotFoundError(error.message) from None
            # Several partitions have this id, and links leave out partition 0.
            found = await self.admin.get(job_id, partition=0)
        if self._visit.text("at", found.position) != found.position:
            raise Problem(
                409, f"Another job has the id {job_id!r} by now.", hint="Reload the page."
            )
        return found

    def url(self, *segments: object, **query: object) -> str:
        return self._visit.url("queues", self.name, *segments, **query)

    def job_url(self, job: JobInfo, action: str | None = None, **query: object) -> str:
        """The page of a job, or one of its actions."""
        if action is None:
            return self.url("jobs", job.id, partition=job.partition or None)
        place = {"partition": job.partition, "at": job.position}
        return self.url("jobs", job.id, action, **place, **query)

    def line(self, verb: str, *arguments: str, options: Sequence[str] = ()) -> str:
        return line(verb, self.name, *arguments, options=options)

    def job_line(self, verb: str, *jobs: JobInfo) -> str:
        """A position works where an id is ambiguous, or cannot be typed."""
        ids = [j.id if j.id.isprintable() and not j.partition else j.position for j in jobs]
        return self.line(verb, *ids)

    def where_line(self, verb: str, where: Sequence[str], *options: str) -> str:
        """The command for the jobs that meet `where`."""
        if verb == "discard" and not where:
            return self.line("purge", options=("--state", "failed"))
        words = [word for each in where for word in ("--where", each)]
        return self.line(verb, options=[*options, *words])
