"""A crowd's sockets are polled by the tick, and a lone client's wake the loop."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from logd.fairness.crowd import CENSUS_MS
from tests.integration.gathering.test_lent_sockets import ONE, lent, node_with_topic
from tests.support.needs import compiled_only

pytestmark = compiled_only

CROWD, REQUESTS = 40, 240


class Census:
    """Takes over the tick's clock, so that a test decides which requests count together."""

    def __init__(self, node):
        tick, self._scheduler = node.services.records.gathering.tick, node.scheduler
        self._now_ms = tick._crowd._census_ms
        tick._clock = SimpleNamespace(monotonic_ms=lambda: self._now_ms)

    async def of(self, clients):
        """Send one census of requests; returns whether the poller was paused at their responses."""
        self._now_ms += CENSUS_MS
        paused = set()
        for number in range(REQUESTS):
            await clients[number % len(clients)].call("Produce", 9, **ONE)
            paused.add(self._scheduler._is_poller_paused)
        return paused


@pytest.mark.parametrize(("tick_ms", "crowd_waits"), [("2", True), ("0", False)])
async def test_only_a_crowd_waits_for_the_tick(tmp_path, tick_ms, crowd_waits):
    async with node_with_topic(tmp_path, {"limits.tick_ms": tick_ms}) as kafka:
        census, lone = Census(kafka.node), [await lent(kafka)]
        assert await census.of(lone) == {False}
        crowd = [await lent(kafka) for _ in range(CROWD)]
        # Each census is judged by the one before it.
        await census.of(crowd)
        assert await census.of(lone) == {crowd_waits}
        assert await census.of(lone) == {False}
