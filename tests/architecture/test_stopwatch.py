"""Bounds on real time fail a long test, and never one of CI."""

from contextlib import nullcontext

import pytest


def test_an_exceeded_bound_fails_only_a_long_test(stopwatch, request):
    is_long = request.node.get_closest_marker("long")
    failure = pytest.raises(AssertionError, match="the bound is 0 s")
    with failure if is_long else nullcontext(), stopwatch.under(0):
        pass
