"""Split the cases of a test: CI runs a sample, and `make proof` runs the rest."""

from __future__ import annotations

import pytest
from hypothesis import settings


def in_proof(*values):
    """Return a case that only `make proof` runs."""
    return pytest.param(*values, marks=pytest.mark.proof)


def sampled(cases, first):
    """Return all `cases`, of which CI runs the `first` so many."""
    return [*cases[:first], *(in_proof(case) for case in cases[first:])]


def examples(count):
    """Return `count` as a test's own `max_examples`, or the few examples of `make check`."""
    if settings.get_current_profile_name() == "quick":
        return min(count, settings().max_examples)
    return count
