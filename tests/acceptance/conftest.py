"""Fixtures that several acceptance tests share."""

import gc

import pytest


@pytest.fixture
def leaked_sockets(caplog):
    """kafka-python leaves the sockets of refused connections to the garbage collector, and its log
    records would keep them until a later test."""
    caplog.set_level("CRITICAL", "kafka")
    yield
    gc.collect()
