"""The error for a mistake in what a user has asked for."""

from __future__ import annotations


class UsageProblem(Exception):
    """Something about the arguments that only shows after they were parsed."""
