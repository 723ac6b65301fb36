"""Mistakes in what a user has asked for. A front end shows their text as it is."""

from __future__ import annotations


class NotFound(Exception):
    """What was asked for is not there."""


class UsageProblem(Exception):
    """Something about the arguments that only shows after they were parsed."""
