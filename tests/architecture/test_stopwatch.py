"""Bounds on real time fail a proof, and never a test of the two tiers."""

from contextlib import nullcontext

import pytest


def test_an_exceeded_bound_fails_only_a_proof(stopwatch, request):
    is_proof = request.node.get_closest_marker("long")
    failure = pytest.raises(AssertionError, match="the bound is 0 s")
    with failure if is_proof else nullcontext(), stopwatch.under(0):
        pass
