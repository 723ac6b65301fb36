"""A rate neither costs a client its token nor prolongs one."""

import asyncio
import time

import pytest

from logd.model.ids import TopicPartitionId
from logd.model.quotas import Scope
from tests.security.test_tokens_on_every_port import ENDING, bearer, ports_at
from tests.support import kafka
from tests.support.amqp_edge import publishing
from tests.support.rights import ROOT

#: More than a slowed connection usually reads.
COUNT, BODY = 300, bytes(2_000)
RATES = ("produce_rate", "consume_rate")
DELIVER = bytes([0, 60, 0, 60])


class Slowed:
    """The user bob may write and read a byte a second, until `lift`."""

    def __init__(self, ports):
        self.ports, self.node = ports, ports.node
        self.rates = ports.node.broker.quotas.rates
        self.token = ports.token(**ENDING)
        self.expires_ms = int(time.time()) * 1000 + 30_000

    def set_clock(self, left_ms):
        """It stands still, so the token ends only when a test says so."""
        self.node.ports.clock.wall_ms = lambda: self.expires_ms - left_ms

    async def lift(self):
        await self.node.services.quotas.alter(ROOT, Scope(user="bob"), {}, RATES)

    async def amqp(self, user="bob"):
        token = self.token if user == "bob" else self.ports.token(user)
        client = await (await self.ports.amqp()).open("PLAIN", f"\0\0{token}".encode())
        await client.declare("q")
        return client

    async def until_waiting(self):
        await until(lambda: any(each.is_waiting for each in self.rates._throttles))
        await self.sweeps()

    async def sweeps(self):
        """Wait for a whole sweep of both ports: each closes a connection whose login has ended."""
        logins = self.node.services.logins
        token = self.ports.token("eve", exp=self.node.ports.clock.wall_ms() // 1000 + 600)
        for _ in range(2):
            one, other = await self.ports.kafka(), await self.ports.amqp()
            await bearer(one, token)
            await other.open("PLAIN", f"\0\0{token}".encode())
            has_ended, has_only_expired = logins.has_ended, logins.has_only_expired
            logins.has_ended = lambda it, usual=has_ended: "eve" in it.principal or usual(it)
            logins.has_only_expired = lambda it, usual=has_only_expired: (
                "eve" not in it.principal and usual(it)
            )
            assert await one.is_closed() and await other.expect("connection.close")
            logins.has_ended, logins.has_only_expired = has_ended, has_only_expired

    async def read_ahead(self, client):
        """Let the token end after the node has read what the client has sent."""
        await self.until_waiting()
        self.set_clock(2_000)
        await client.writer.drain()
        await self.sweeps()
        self.set_clock(-2_000)
        await self.sweeps()

    async def until_stored(self, count):
        other = await self.amqp("joe")
        async with asyncio.timeout(30):
            while (found := await other.declare("q")) < count:
                await asyncio.sleep(0.02)
        assert found == count

    @property
    def records(self):
        broker = self.node.broker
        return broker.find(TopicPartitionId(broker.image.topic_ids["t"], 0), -1).high_watermark


async def until(holds):
    async with asyncio.timeout(30):
        while not holds():
            await asyncio.sleep(0.02)


@pytest.fixture
async def slowed(tmp_path):
    async with ports_at(tmp_path) as ports:
        await ports.node.services.quotas.alter(ROOT, Scope(user="bob"), dict.fromkeys(RATES, 1), ())
        made = Slowed(ports)
        made.set_clock(20_000)
        yield made


async def test_a_renewal_behind_slowed_publishes_is_found(slowed):
    client = await slowed.amqp()
    client.write(publishing("q", BODY) * COUNT)
    client.send("connection.update-secret", slowed.ports.token().encode(), "")
    await slowed.read_ahead(client)
    await client.expect("connection.update-secret-ok")
    await slowed.lift()
    assert await client.declare("q") == COUNT


async def test_an_expiry_closes_the_connection_and_keeps_what_came_before(slowed):
    client = await slowed.amqp()
    client.write(publishing("q", BODY) * COUNT)
    await slowed.read_ahead(client)
    assert "has expired" in str(await client.expect("connection.close"))
    client.write(publishing("q", BODY) * COUNT)
    await slowed.until_stored(1)
    await slowed.lift()
    await slowed.until_stored(COUNT)


@pytest.mark.parametrize("renews", [True, False])
async def test_a_client_that_awaits_a_confirm_has_no_rights_until_it_renews(
    slowed, renews, monkeypatch
):
    monkeypatch.setattr("logd.amqp.token_watch.RENEWAL_GRACE_MS", 60_000)
    client, other = await slowed.amqp(), await slowed.amqp("joe")
    await client.declare("inbox")
    await client.consume("inbox")
    await client.call("confirm.select", False)
    client.write(publishing("q", BODY) * 2)
    await client.expect("basic.ack")
    await slowed.read_ahead(client)
    other.write(publishing("inbox"))
    await other.declare("inbox")
    await slowed.lift()
    await client.expect("basic.ack")
    client.write(publishing("q"))
    await slowed.sweeps()
    await slowed.until_stored(2)
    if renews:
        await client.call("connection.update-secret", slowed.ports.token().encode(), "")
        await slowed.until_stored(3)
        while (await client.frame())[1][:4] != DELIVER:
            pass
    else:
        clock = slowed.node.ports.clock
        clock.monotonic_ms = lambda usual=clock.monotonic_ms: usual() + 61_000
        assert "has expired" in str(await client.expect("connection.close"))


async def test_only_the_get_that_waits_at_the_expiry_is_answered(slowed, monkeypatch):
    monkeypatch.setattr("logd.amqp.token_watch.RENEWAL_GRACE_MS", 60_000)
    client, other = await slowed.amqp(), await slowed.amqp("joe")
    other.write(publishing("q", BODY) * 3)
    await other.declare("q")
    for _ in range(3):
        client.send("basic.get", "q", True)
    await client.expect("basic.get-ok")
    await slowed.read_ahead(client)
    await slowed.lift()
    await client.expect("basic.get-ok")
    await slowed.sweeps()
    assert await other.declare("q") == 1
    await client.call("connection.update-secret", slowed.ports.token().encode(), "")
    await client.expect("basic.get-ok")


@pytest.mark.parametrize("renews", [True, False])
async def test_kafka_requests_count_by_their_arrival(slowed, renews):
    client = await slowed.ports.kafka()
    await bearer(client, slowed.token)
    request = kafka.producing("t", kafka.batch(BODY), acks=0)
    for _ in range(COUNT):
        client.send("Produce", 9, **request)
    await slowed.read_ahead(client)
    assert slowed.records == 1
    if renews:
        renewal = asyncio.ensure_future(bearer(client, slowed.ports.token()))
        await slowed.lift()
        assert not (await renewal)["error_code"]
        await client.call("Produce", 9, **request | {"acks": -1})
    else:
        client.send("Produce", 9, **request)
        await slowed.lift()
        assert await client.is_closed()
    await until(lambda: slowed.records >= COUNT)
    assert slowed.records == COUNT + renews


async def test_a_withdrawn_key_does_not_count_for_what_waits(slowed):
    client = await slowed.ports.kafka()
    await bearer(client, slowed.token)
    for _ in range(COUNT):
        client.send("Produce", 9, **kafka.producing("t", kafka.batch(BODY), acks=0))
    await slowed.read_ahead(client)
    await slowed.ports.rotate(keep_old=False)
    await slowed.lift()
    async with asyncio.timeout(20):
        assert await client.is_closed()
    assert slowed.records == 1
