"""Warnings about what clients send, with bounded memory and a bounded rate."""

from __future__ import annotations

import logging
from typing import Final

from logd.runtime.ports import Clock

_MINUTE_MS: Final = 60_000
_WARNINGS_PER_MINUTE: Final = 100
_SINGLE_WARNINGS_MAX: Final = 1_000


class Warnings:
    """A log that warns once a minute for each subject, because clients repeat their mistakes."""

    def __init__(self, logger: logging.Logger, clock: Clock) -> None:
        self._logger = logger
        self._clock = clock
        self._warned: set[object] = set()
        self._warned_once: set[object] = set()
        self._since_ms = 0

    def __call__(self, subject: object, text: str) -> None:
        now_ms = self._clock.monotonic_ms()
        if not self._warned or now_ms - self._since_ms >= _MINUTE_MS:
            self._warned.clear()
            self._since_ms = now_ms
        if subject not in self._warned and len(self._warned) < _WARNINGS_PER_MINUTE:
            self._warned.add(subject)
            self._logger.warning("%s", text)

    def once(self, text: str, subject: object = None) -> None:
        """Warn once for each subject, by default the text.

        Subjects beyond those that are remembered get a warning once a minute.
        """
        subject = subject or text
        if subject in self._warned_once:
            return
        if len(self._warned_once) < _SINGLE_WARNINGS_MAX:
            self._warned_once.add(subject)
            self._logger.warning("%s", text)
        else:
            self(subject, text)
