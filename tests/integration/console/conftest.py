"""A real node in the test's loop, and a console of it."""

from __future__ import annotations

from importlib import import_module

import pytest
from logd_client.aio import Admin

from tests.support.console import console_at
from tests.support.logins import node_at

#: After these a page goes on without a part, which a process that stood still must not cause.
_WAITS = {
    "overview.cluster": "_LIST_S",
    "queues.flow": "_READ_S",
    "queues.pages": "_COUNTS_S",
    "registry": "PATIENCE_S",
}


@pytest.fixture
async def console(tmp_path, monkeypatch):
    """A `Visitor` of an open cluster, with its `node`, `address` and an `admin` client."""
    for module, name in _WAITS.items():
        monkeypatch.setattr(import_module(f"logd.console.{module}"), name, 60)
    async with node_at(tmp_path / "node", enforced=False) as node:
        address = node.config.listeners.advertised
        async with Admin(address) as admin, console_at(address) as visitor:
            visitor.node, visitor.admin = node, admin
            yield visitor
