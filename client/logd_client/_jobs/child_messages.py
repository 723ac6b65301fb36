"""What a worker and its child processes tell each other: pickles, each behind its length."""

from __future__ import annotations

import contextlib
import pickle
import struct
from typing import Any, Final, NamedTuple

from logd_client._core.job_policy import Policy
from logd_client._core.jobs.work_session import RunResult
from logd_client._jobs.origins import Origin, Script

LENGTH: Final = struct.Struct("!Q")


class Setup(NamedTuple):
    """The first message to a child. The end of its input tells it to exit."""

    argv: list[str]
    #: To import, in this order.
    modules: list[str]
    script: Script | None
    sets_django_up: bool
    #: Each with its pickled function, for the case that no import declares it.
    tasks: list[tuple[Origin, Policy, bytes]]
    hooks: int
    #: The arguments of the App, which the command line may have replaced.
    options: dict[str, Any]
    log_levels: dict[str, int]


class Order(NamedTuple):
    """A job for a child."""

    queue: str
    partition: int
    offset: int
    failures: int
    losses: int
    record: tuple[Any, ...]
    children: tuple[Any, ...]
    trace: dict[str, str]


class Ready(NamedTuple):
    """A child's answer to Setup."""

    #: Why it cannot work; empty if it can.
    problem: str = ""
    missing_hooks: int = 0
    pid: int = 0


class Report(NamedTuple):
    """The progress of the running job, or a line of its log."""

    value: bytes
    is_log: bool


class Logged(NamedTuple):
    """A record of `logging`."""

    fields: dict[str, Any]
    #: Whether handlers below the root logger have had it.
    is_handled: bool


class Stop(NamedTuple):
    """A call of `app.stop`."""


class Ended(NamedTuple):
    """A child's answer to an Order."""

    answer: RunResult
    #: The pickled exception; empty without one, or if it cannot be pickled.
    error: bytes = b""
    traceback: str = ""


def framed(message: object) -> bytes:
    data = pickle.dumps(message, pickle.HIGHEST_PROTOCOL)
    return LENGTH.pack(len(data)) + data


def pickled_error(error: BaseException) -> bytes:
    """Empty if it would not arrive as it is."""
    for form in (error, _WithoutInit(error)):
        with contextlib.suppress(Exception):
            if str(pickle.loads(data := pickle.dumps(form))) == str(error):
                return data
    return b""


class _WithoutInit:
    """Pickles an exception whose constructor does not take its `args`."""

    def __init__(self, error: BaseException) -> None:
        self._error = error

    def __reduce__(self) -> tuple[Any, ...]:
        return _made, (type(self._error), self._error.args), vars(self._error)


def _made(kind: type[BaseException], arguments: tuple[object, ...]) -> BaseException:
    error = kind.__new__(kind)
    error.args = arguments
    return error
