"""The handlers and callbacks of one queue, and which of them a record is for."""

from __future__ import annotations

import contextlib
import copy
import inspect
import logging
from collections.abc import Callable
from typing import Any, Final

from logd_wire import WireRecord, job_headers
from logd_wire.errors import ConfigError

from logd_client._core.job_deduplication import Deduplication
from logd_client._core.job_policy import InvalidJobError, Policy, Retry
from logd_client._core.jobs.job_format import DURATION_MS_MAX, NOT_JSON
from logd_client._core.jobs.job_key import KeyArgument
from logd_client._core.jobs.job_signature import Signature
from logd_client._core.jobs.job_types import UnknownError
from logd_client._core.jobs.job_values import restore_set_fields
from logd_client._core.ports import Rng
from logd_client._jobs.origins import Origin
from logd_client._user_functions import is_generator_function
from logd_client.jobs import Job
from logd_client.serializers import json_deserializer

logger = logging.getLogger("logd.client.worker")

#: During a rolling deploy, other workers may know a task, an argument, a field or a member that
#: this one does not. Such a job goes back uncounted, until both the job and this worker's first
#: sight of the name are this old.
UNKNOWN_NAME_MS: Final = 600_000
_UNKNOWN_NAMES_MAX: Final = 1_000


class Handler:
    """The function of a task."""

    def __init__(self, name: str, function: Callable[..., Any], policy: Policy) -> None:
        if is_generator_function(function):
            raise ConfigError(f"task {name!r} is a generator", hint="return a list instead")
        self.name = name
        self.function = function
        self.policy = policy
        #: For the jobs that are sent through the task.
        self.deduplication: Deduplication | None = None
        self.key_argument: KeyArgument | None = None
        self.signature = Signature(name, function, Job)
        self.is_coroutine = inspect.iscoroutinefunction(function)
        #: 0: none.
        self.time_limit_ms = 0
        #: Of a task with `process=True`.
        self.origin: Origin | None = None
        #: Whether a time limit, a process or a breaker applies to its runs.
        self.is_supervised = False
        #: Whether a thread can run job after job without the loop.
        self.is_plain_function = not self.is_coroutine

    def deduplicate(self, deduplication: Deduplication | None) -> None:
        """An unknown name is only a warning here, because a worker runs the task all the same."""
        self.deduplication = deduplication
        for name in deduplication.by if deduplication else ():
            if not self.signature.takes(name):
                logger.warning(
                    "task %r is deduplicated by %r, which is none of its parameters, so sending "
                    "it fails; correct `by`",
                    self.name,
                    name,
                )

    def supervise(self, time_limit_ms: int, origin: Origin | None) -> None:
        self.time_limit_ms, self.origin = time_limit_ms, origin
        self.is_supervised, self.is_plain_function = True, False

    def limited_by(self, header: bytes | None) -> Handler:
        """The handler with a job's own time limit, unless that is malformed."""
        if header and header.isdigit() and len(header) < 20 and 0 < int(header) <= DURATION_MS_MAX:
            limited = copy.copy(self)
            limited.supervise(int(header), self.origin)
            return limited
        return self


class Handlers:
    """The handlers of one queue by task name, and its callbacks."""

    def __init__(self, queue: str, wall_ms: Callable[[], int]) -> None:
        self.by_name: dict[bytes | None, Handler] = {}
        self.on_done: list[Callable[..., object]] = []
        self.on_failed: list[Callable[..., object]] = []
        self.on_error: list[Callable[..., object]] = []
        self._queue = queue
        self._wall_ms = wall_ms
        self._unknown: dict[str, int] = {}

    def names(self) -> str:
        return ", ".join(handler.name for handler in self.by_name.values())

    @property
    def has_processes(self) -> bool:
        return any(handler.origin for handler in self.by_name.values())

    @property
    def has_only_processes(self) -> bool:
        return all(handler.origin for handler in self.by_name.values())

    def call_for(self, record: WireRecord, rng: Rng) -> tuple[Handler, dict[str, Any]]:
        """The handler of `record` and its arguments. Raises InvalidJobError or Retry."""
        value, headers = record.value, record.headers
        name = (
            headers[0][1]
            if headers and headers[0][0] == job_headers.NAME
            else dict(headers).get(job_headers.NAME)
        )
        handler = self.by_name.get(name) or self._for_unknown(name, record, rng)
        try:
            data = json_deserializer(value) if value else {}
        except NOT_JSON as problem:
            raise InvalidJobError(f"the data are not JSON: {problem}") from None
        try:
            arguments = handler.signature.convert(data, "read")
        except TypeError as problem:
            error = InvalidJobError(f"the data do not fit task {handler.name!r}: {problem}")
            if isinstance(problem, UnknownError):
                self._leave_to_others(error, record.timestamp, rng)
            raise error from None
        if handler.signature.may_take_models:
            for field in _restored(arguments, dict(headers).get(job_headers.FIELDS)):
                # The model ignores what it does not know, so the job runs after the wait.
                error = InvalidJobError(f"task {handler.name!r} would ignore the field {field}")
                self._leave_to_others(error, 0, rng)
        if len(headers) > 1 or not name:
            for key, header in headers:
                if key == job_headers.TIME_LIMIT:
                    handler = handler.limited_by(header)
        return handler, arguments

    def _for_unknown(self, name: bytes | None, record: WireRecord, rng: Rng) -> Handler:
        if not name:
            if len(self.by_name) == 1:
                return next(iter(self.by_name.values()))
            raise InvalidJobError(
                f"the record needs the header {job_headers.NAME} with one of {self.names()}"
            )
        error = InvalidJobError(
            f"the worker has no task {name[:255].decode(errors='replace')!r}, only {self.names()}"
        )
        self._leave_to_others(error, record.timestamp, rng)
        raise error

    def _leave_to_others(self, error: InvalidJobError, added_ms: int, rng: Rng) -> None:
        """Raise Retry while a worker of a newer release may still come."""
        what, now_ms = str(error)[:1024], self._wall_ms()
        if what not in self._unknown and len(self._unknown) < _UNKNOWN_NAMES_MAX:
            self._unknown[what] = now_ms
            logger.warning("%s: %s; other workers have 10 minutes for it", self._queue, what)
        if now_ms - max(self._unknown.get(what, 0), added_ms) < UNKNOWN_NAME_MS:
            # At a fixed interval, the leader's rotation could bring it to this worker every time.
            raise Retry(1 + 4 * rng.random(), counts=False) from error


def _restored(arguments: dict[str, Any], header: bytes | None) -> list[str]:
    """Mark the fields of models as the sender had them, and return the unknown ones."""
    with contextlib.suppress(*NOT_JSON):
        return list(restore_set_fields(arguments, json_deserializer(header or b"0")))
    return []
