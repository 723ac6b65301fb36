"""Warnings about something that has no effect, but with which a program may be correct."""

from __future__ import annotations

import logging
from functools import lru_cache


@lru_cache(maxsize=1024)
def warn_once(logger: logging.Logger, message: str) -> None:
    """Log `message`, unless this process has logged it lately."""
    logger.warning("%s", message)
