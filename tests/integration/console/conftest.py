"""A real node in the test's loop, and a console of it."""

from __future__ import annotations

import pytest
from logd_client.aio import Admin

from tests.support.console import console_at
from tests.support.logins import node_at


@pytest.fixture
async def console(tmp_path):
    """A `Visitor` of an open cluster, with its `node`, `address` and an `admin` client."""
    async with node_at(tmp_path / "node", enforced=False) as node:
        address = node.config.listeners.advertised
        async with Admin(address) as admin, console_at(address) as visitor:
            visitor.node, visitor.admin = node, admin
            yield visitor
