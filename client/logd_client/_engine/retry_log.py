"""Keeps the retries of an outage from filling the log."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from typing import Final

REPEAT_MS: Final = 30_000.0


class RetryLog:
    """A log of failed attempts. A line is INFO once in `REPEAT_MS`, and otherwise DEBUG."""

    def __init__(self, logger: logging.Logger, monotonic_ms: Callable[[], float]) -> None:
        self._logger, self._monotonic_ms = logger, monotonic_ms
        self._lines: set[str] = set()
        self._forget_ms = 0.0

    def note(self, message: str, *args: object, extra: Mapping[str, object] | None = None) -> None:
        if (now_ms := self._monotonic_ms()) >= self._forget_ms:
            self._lines, self._forget_ms = set(), now_ms + REPEAT_MS
        line = message % args
        level = logging.DEBUG if line in self._lines else logging.INFO
        self._lines.add(line)
        self._logger.log(level, message, *args, extra=extra, stacklevel=2)
