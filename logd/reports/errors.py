"""Mistakes in what a user has asked for. A front end shows their text as it is."""

from __future__ import annotations

from logd.model.usage import UsageProblem

__all__ = ["NotFound", "UsageProblem"]


class NotFound(Exception):
    """What was asked for is not there."""
