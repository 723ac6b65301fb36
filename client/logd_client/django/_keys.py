"""The option `key_from` for Django's tasks, whose jobs hold `args` and `kwargs`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from logd_wire.errors import SerializationError

from logd_client._annotations import signature_of
from logd_client._core.jobs.job_key import KeyArgument
from logd_client.django._api import Task


class TaskKeys:
    """The keys of the jobs of one task with these options. Raises ConfigError."""

    def __init__(self, task: Task[Any, Any], options: Mapping[str, Any]) -> None:
        self._task = task
        self._argument: KeyArgument | None = None
        if (name := options.get("key_from")) is not None:
            supplied = "context" if task.takes_context else None
            self._argument = KeyArgument(task.module_path, name, task.func, supplied)

    def key_of(self, data: Mapping[str, Any]) -> bytes | None:
        """Raises SerializationError."""
        if self._argument is None:
            return None
        args = [*[None] * self._task.takes_context, *data.get("args", ())]
        try:
            call = signature_of(self._task.func).bind_partial(*args, **data.get("kwargs", {}))
            return self._argument.key_of(call.arguments)
        except (TypeError, ValueError) as problem:
            raise SerializationError(
                f"the data do not fit task {self._task.module_path!r}: {problem}",
                hint="the job was not added",
            ) from None
