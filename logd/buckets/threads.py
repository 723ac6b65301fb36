"""Blocking calls that a stopping process does not wait for."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

T = TypeVar("T")


def on_thread(work: Callable[[], T]) -> Future[T]:
    """Start the work on a daemon thread. The threads of an executor would delay the exit."""
    outcome: Future[T] = Future()
    outcome.set_running_or_notify_cancel()
    threading.Thread(target=_run, args=(work, outcome), name="logd-bucket", daemon=True).start()
    return outcome


def outcome_of(work: Callable[[], T]) -> Future[T]:
    """Do the work on this thread."""
    outcome: Future[T] = Future()
    _run(work, outcome)
    return outcome


def _run(work: Callable[[], T], outcome: Future[T]) -> None:
    try:
        outcome.set_result(work())
    except BaseException as error:
        outcome.set_exception(error)
