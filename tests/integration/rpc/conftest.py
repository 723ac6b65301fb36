"""A server over a broker in memory, for every test of the edge."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest
from logd_client._transport.connection import KeepaliveTimeouts

from tests.support.rpc_server import Serving, serving


@pytest.fixture(autouse=True)
def _patient_peers(monkeypatch: pytest.MonkeyPatch) -> None:
    """A node repeats an attempt to connect that a busy machine delays; these tests make one."""
    monkeypatch.setattr("logd.rpc.peers.network._KEEPALIVE", KeepaliveTimeouts(connect_s=20))


@pytest.fixture
async def edge() -> AsyncIterator[Serving]:
    async with serving() as running:
        yield running
