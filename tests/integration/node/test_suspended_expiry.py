"""No durable queue expires while a user has the tag `logd-move`."""

import asyncio
import json

from logd.definitions.document import Document
from logd.definitions.expiry import expiry_warning
from logd.testing import run
from tests.support.message_client import Client

EXPIRES = {"expires.ms": 5_000, "keep_failed": 0}


def test_queues_outlast_failovers_and_get_a_whole_period_after_the_move():
    async def scenario(cluster):
        async def queues_after(seconds):
            await asyncio.sleep(seconds)
            return set(Client(cluster).broker.image.topology.queues)

        client, admin = Client(cluster), cluster.admin()
        await admin.set_policy("tidy", "^policy$", {"expires": 5_000})
        await client.declare("argument", EXPIRES)
        await admin.define_user("shovel", tags=["logd-move"])
        await client.declare("policy", {"keep_failed": 0})
        await client.declare("temporary", EXPIRES, in_memory=True)
        assert await queues_after(10) == {"argument", "policy"}
        for node in (1, 2, 3):
            await cluster.stop(node)
            await asyncio.sleep(10)
            await cluster.restart(node)
            assert await queues_after(10) == {"argument", "policy"}
        await admin.define_user("shovel", tags=[])
        assert await queues_after(4) == {"argument", "policy"}
        assert await queues_after(10) == set()

    run(scenario, nodes=3)


def test_an_import_warns_of_expiry_unless_it_is_suspended():
    async def scenario(cluster):
        def warning(section, **fields):
            text = json.dumps({section: [{"vhost": "/", "name": "tidy", **fields}]})
            return expiry_warning(Client(cluster).broker.image, Document(text, None))

        assert not warning("queues")
        assert "tidy" in warning("queues", arguments={"x-expires": 1})
        assert "logd-move" in warning("policies", definition={"expires": 1})
        assert "gives the tag" in warning("users", name="shovel", tags="logd-move")
        await cluster.admin().define_user("shovel", tags=["logd-move"])
        assert "expire again" in warning("users", name="shovel", tags=[])
        assert not warning("users", name="shovel", tags=["logd-move"])
        assert not warning("policies", definition={"expires": 1})

    run(scenario)
