"""The cluster level that a virtual host needs."""

from __future__ import annotations

from dataclasses import replace

import pytest

from logd.testing import run
from tests.support.rights import ANN, services_of


@pytest.mark.founded_at(6)
def test_the_node_asks_for_the_level_before_it_sends_a_full_name(monkeypatch):
    async def scenario(cluster):
        service, shop, sent = services_of(cluster).topology, replace(ANN, vhost="shop"), []
        broker = service._broker
        submit = broker.submit
        monkeypatch.setattr(broker, "submit", lambda each: sent.append(each) or submit(each))
        await service.declare_exchange(ANN, "x", "topic")
        await service.declare_exchange(shop, "amq.topic", "topic", durable=True)
        assert broker.image.level == 10
        sent.clear()
        for name in "xy":
            await service.declare_exchange(shop, name, "topic")
        assert [type(each).__name__ for each in sent] == ["RaiseLevel", *["DeclareExchange"] * 2]

    run(scenario)
