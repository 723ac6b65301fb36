"""Tokens on a real node: refusals, rights of groups, renewal and expiry."""

from __future__ import annotations

import asyncio
import hmac
import json
import logging
import time
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass

import grpc
import httpx2
import pytest
from jwt import get_algorithm_by_name
from jwt.utils import base64url_encode
from logd_client.aio import Consumer, Producer
from logd_proto.v1 import log_pb2
from logd_wire.errors import AuthenticationError

from logd.amqp import methods
from logd.model.access import CLUSTER_NAME, Operation, Permission, Resource, Rule
from logd.native import IS_COMPILED
from logd.node.node import Node
from tests.support import amqp_edge, kafka
from tests.support.issuer import Issuer, Key
from tests.support.logins import EXPOSED_ADMIN, LOCAL, basic, node_at, set_user, who
from tests.support.rpc_server import CHANNEL_OPTIONS, LOG, ClientStream

MANY_GROUPS = ["shop", *(f"{number:036}" for number in range(199))]
RULES = (
    Rule("Group:shop", Operation.ALL, Resource.TOPIC, "*"),
    Rule("Group:shop", Operation.DESCRIBE, Resource.CLUSTER, CLUSTER_NAME),
    Rule("Group:interns", Operation.ALL, Resource.TOPIC, "*", permission=Permission.DENY),
)
ENDING = {"lifetime_s": 0}
INTERN = {"groups": ["shop", "interns"], "lifetime_s": 900}
TOPIC_AUTHORIZATION_FAILED, ILLEGAL_SASL_STATE = 29, 34
ROUTES = ("admin", "/metrics"), ("admin", "/api/whoami"), ("schema_registry", "/subjects")


@dataclass
class Ports:
    """Raw clients of a node. Each `by_` method returns the refusal of a token, or None."""

    node: Node
    issuer: Issuer
    held: AsyncExitStack

    def token(self, user="bob", **claims):
        return self.issuer.token(user, **{"groups": ["shop"], **claims})

    def expire(self):
        """Set the node's clock past the tokens that are ENDING, and past their allowance."""
        self.node.ports.clock.wall_ms = lambda: int(time.time() * 1000) + 31_000

    async def rotate(self, *, keep_old):
        """A token of the new key makes the node fetch the keys."""
        self.issuer.rotate(keep_old=keep_old)
        assert await self.by_grpc(self.token()) is None

    async def channel(self):
        channel = grpc.aio.insecure_channel(self.node.config.listeners.grpc, CHANNEL_OPTIONS)
        return await self.held.enter_async_context(channel)

    async def kafka(self):
        client = await kafka.RawClient.connect(self.node.config.listeners.kafka)
        self.held.callback(client.close)
        return client

    async def amqp(self):
        address = self.node.config.listeners.amqp.split(":")
        client = amqp_edge.RawClient(*await asyncio.open_connection(*address))
        self.held.callback(client.writer.close)
        return client

    async def get(self, listener, path, token):
        port = getattr(self.node.config.listeners, listener).rpartition(":")[2]
        async with httpx2.AsyncClient(trust_env=False, verify=False, timeout=20) as client:
            headers = {"authorization": f"Bearer {token}"}
            return await client.get(f"http://127.0.0.1:{port}{path}", headers=headers)

    async def by_grpc(self, token):
        answer = await who(await self.channel(), authorization=f"Bearer {token}")
        return None if answer == "User:bob" else answer

    async def by_kafka(self, token):
        return (await bearer(await self.kafka(), token))["error_message"]

    async def by_amqp(self, token):
        client = await self.amqp()
        await client.start("PLAIN", f"\0admin\0{token}".encode())
        name, arguments = methods.decode((await client.frame())[1])[:2]
        return None if name == "connection.tune" else str(arguments[1])

    async def by_http(self, listener, path, token):
        response = await self.get(listener, path, token)
        assert response.status_code in (200, 401)
        return None if response.is_success else response.text

    async def by_all(self, token):
        return [
            *[await each(token) for each in (self.by_grpc, self.by_kafka, self.by_amqp)],
            *[await self.by_http(*each, token) for each in ROUTES],
        ]


@asynccontextmanager
async def ports_at(directory):
    async with AsyncExitStack() as held:
        issuer = held.enter_context(Issuer())
        settings = {f"listeners.{name}": "127.0.0.1:0" for name in ("amqp", "schema_registry")}
        settings |= {**EXPOSED_ADMIN, **issuer.settings()}
        node = await held.enter_async_context(node_at(directory, settings))
        await node.services.security.change_acls(LOCAL, RULES)
        await node.broker.topics.create_topic("t", partitions=1)
        ports = Ports(node, issuer, held)
        assert await ports.by_grpc(ports.token()) is None
        yield ports


async def bearer(client, token, acting_for=""):
    assert not (await client.call("SaslHandshake", 1, mechanism="OAUTHBEARER"))["error_code"]
    message = f"n,{acting_for},\1auth=Bearer {token}\1trace=1\1\1".encode()
    return await client.call("SaslAuthenticate", 2, auth_bytes=message)


async def produce(client):
    response = await client.call("Produce", 9, **kafka.producing("t", kafka.batch(b"v")))
    return response["responses"][0]["partition_responses"][0]["error_code"]


async def fetch(client):
    response = await client.call("Fetch", 12, **kafka.fetching("t", 0))
    return response["responses"][0]["partitions"][0]["error_code"]


def forged(issuer, algorithm):
    key = issuer.keys[0]
    parts = {"alg": algorithm, "kid": key.id}, issuer.claims("bob")
    signed = b".".join(base64url_encode(json.dumps(each).encode()) for each in parts)
    signature = b"" if algorithm == "none" else hmac.digest(key.public_pem(), signed, "sha256")
    return (signed + b"." + base64url_encode(signature)).decode()


async def test_every_port_names_the_cause_and_nothing_shows_a_token(tmp_path, caplog):
    caplog.set_level(logging.DEBUG)
    async with ports_at(tmp_path) as ports:
        await set_user(ports.node, "admin", super_user=True)
        token, issuer = ports.token, ports.issuer
        refused = {
            "has expired": token(lifetime_s=-31),
            "is unsigned": forged(issuer, "none"),
            "has no `exp`": token(exp=None),
            "not valid yet": token(nbf=time.time() + 600),
            "another audience": token(aud="logd2"),
            "another issuer": token(iss=issuer.url + "/"),
            "unknown key": token(key=Key()),
            "signature is wrong": token(key=Key(), headers={"kid": issuer.keys[0].id}),
            "symmetric": forged(issuer, "HS256"),
            "too large": token(padding="x" * 25_000),
            "name of a local user": token("admin"),
            "is an ID token": token(nonce="n"),
            "no access token": token(headers={"typ": "logout+jwt"}),
        }
        good, shown = token(groups=MANY_GROUPS), []
        assert await ports.by_all(good) == [None] * 6
        for cause, each in refused.items():
            shown += (answers := await ports.by_all(each))
            assert all(cause in answer for answer in answers), answers
        channel = await ports.channel()
        assert await who(channel, authorization=basic()) == "User:ann"
        shown.append(await who(channel, authorization=basic(good, good)))
        shown.append(denied := str(ports.node.services.security.own_denials()))
        assert all(cause in denied for cause in refused)
        shown.append(metrics := (await ports.get("admin", "/metrics", good)).text)
        assert f"logd_logins_refused_total {6 * len(refused) + 1}" in metrics
    # A backup is made of what these files hold.
    stored = b"".join(each.read_bytes() for each in tmp_path.rglob("*") if each.is_file())
    everything = "".join([*shown, caplog.text]).encode() + stored
    for part in filter(None, ".".join([good, *refused.values()]).split(".")):
        assert part[:40].encode() not in everything


async def test_a_kafka_connection_follows_its_tokens(tmp_path):
    async with ports_at(tmp_path) as ports:
        renewed, writing, waiting = clients = [await ports.kafka() for _ in range(3)]
        ending = ports.token(**ENDING)
        for each in clients:
            assert (await bearer(each, ending))["session_lifetime_ms"] == 1_000
        assert 200_000 < (await bearer(renewed, ports.token()))["session_lifetime_ms"] <= 300_000
        assert [await produce(writing) for _ in range(5)] == [0] * 5
        assert not IS_COMPILED or ports.node.services.records.gathering.hub.batches
        waiting.send("Fetch", 12, **kafka.fetching("t", 5, max_wait_ms=30_000))
        assert await fetch(renewed) == 0
        ports.expire()
        async with asyncio.timeout(20):
            assert await waiting.is_closed()
        with pytest.raises((EOFError, ConnectionError)):
            await produce(writing)
        assert [await each(renewed) for each in (fetch, *[produce] * 4)] == [0] * 5
        await bearer(renewed, ports.token(**INTERN))
        assert await produce(renewed) == await fetch(renewed) == TOPIC_AUTHORIZATION_FAILED
        assert "another user" in (await bearer(renewed, ports.token("eve")))["error_message"]
        assert await renewed.is_closed()


async def test_a_silent_kafka_connection_may_only_renew_its_expired_token(tmp_path):
    async with ports_at(tmp_path) as ports:
        silent, halfway, stalling, holding = clients = [await ports.kafka() for _ in range(4)]
        for each in clients:
            await bearer(each, ports.token(**ENDING))
            assert [await produce(each) for _ in range(3)] == [0] * 3
        handshake = kafka.frame("SaslHandshake", 1, 0, mechanism="OAUTHBEARER")
        halfway.writer.write(handshake[:-1])
        holding.writer.write(kafka.frame("Metadata", 12, 0)[:-1])
        await produce(silent)
        ports.expire()
        async with asyncio.timeout(20):
            assert await holding.is_closed()
        assert not (await bearer(silent, ports.token()))["error_code"]
        assert await produce(silent) == 0
        halfway.writer.write(handshake[-1:])
        halfway.expect("SaslHandshake", 1)
        assert not (await halfway.receive())["error_code"]
        answers = [await stalling.call("SaslHandshake", 1, mechanism="OAUTHBEARER") for _ in "12"]
        assert [each["error_code"] for each in answers] == [0, ILLEGAL_SASL_STATE]
        assert await stalling.is_closed()


async def test_a_kafka_login_ends_after_the_day_that_it_was_told(tmp_path):
    async with ports_at(tmp_path) as ports:
        token, now_ms = ports.token(lifetime_s=365 * 86_400), ports.node.ports.clock.wall_ms()
        ports.node.ports.clock.wall_ms = lambda: now_ms
        renewed, other = clients = [await ports.kafka() for _ in range(2)]
        for each in clients:
            assert (await bearer(each, token))["session_lifetime_ms"] == 86_400_000
        now_ms += 86_431_000
        assert (await bearer(renewed, token))["session_lifetime_ms"] == 86_400_000
        assert await fetch(renewed) == 0
        with pytest.raises((EOFError, ConnectionError)):
            await fetch(other)


async def test_a_withdrawn_key_ends_its_connections_and_no_others(tmp_path, monkeypatch):
    monkeypatch.setattr("logd.rpc.token_calls._CHECK_MS_MAX", 20)
    async with ports_at(tmp_path) as ports:
        where = {"topic_id": ports.node.broker.image.topic_ids["t"], "leader_epoch": -1}
        write = log_pb2.ProduceRequest(
            batches=[{**where, "acks": -1, "records": kafka.batch(b"v")}]
        )

        async def connect(token):
            await bearer(by_kafka := await ports.kafka(), token)
            by_amqp = await (await ports.amqp()).open("PLAIN", f"\0\0{token}".encode())
            channel, login = await ports.channel(), [("authorization", f"Bearer {token}")]
            stream = ClientStream(channel, LOG + "Produce", log_pb2.ProduceResponse, metadata=login)
            await use(by_kafka, by_amqp, stream)
            return by_kafka, by_amqp, stream, channel

        async def use(by_kafka, by_amqp, stream, *_):
            assert [await produce(by_kafka) for _ in range(3)] == [0] * 3
            await by_amqp.declare("q")
            await stream.send(write)
            assert not (await stream.receive()).results[0].error.message

        leaked = ports.token()
        ended, renewed = await connect(leaked), await connect(leaked)
        await ports.rotate(keep_old=True)
        await use(*ended)
        await bearer(renewed[0], fresh := ports.token(lifetime_s=900))
        await renewed[1].call("connection.update-secret", fresh.encode(), "")
        await who(renewed[3], authorization=f"Bearer {fresh}")
        del ports.issuer.keys[0]
        await ports.rotate(keep_old=True)
        async with asyncio.timeout(20):
            assert await ended[0].is_closed()
            assert "withdrawn" in str(await ended[1].expect("connection.close"))
            with pytest.raises(AuthenticationError, match="key has been withdrawn"):
                await ended[2].receive()
        await use(*renewed)
        assert all("unknown key" in each for each in await ports.by_all(leaked))


async def test_clients_go_on_with_a_new_token_when_its_key_is_withdrawn(tmp_path, monkeypatch):
    monkeypatch.setattr("logd.rpc.token_calls._CHECK_MS_MAX", 20)
    async with ports_at(tmp_path) as ports:
        login = {"bootstrap_servers": ports.node.config.listeners.grpc, "oauth_token": ports.token}
        async with (
            asyncio.timeout(30),
            Producer(**login) as producer,
            Consumer("t", auto_offset_reset="earliest", **login) as consumer,
        ):
            await producer.send_and_wait("t", b"before")
            assert (await consumer.getone()).value == b"before"
            await ports.rotate(keep_old=False)
            while "withdrawn" not in str(ports.node.services.security.own_denials()):
                await asyncio.sleep(0.02)
            await producer.send_and_wait("t", b"after")
            assert (await consumer.getone()).value == b"after"


async def test_a_token_acts_for_no_other_user(tmp_path):
    async with ports_at(tmp_path) as ports:
        client, token = await ports.kafka(), ports.token("cn=bob,o=shop")
        assert not (await bearer(client, token, "a=cn=3Dbob=2Co=3Dshop"))["error_code"]
        for each in (client, await ports.kafka()):
            assert "another user" in (await bearer(each, token, "a=admin"))["error_message"]


async def test_amqp_knows_a_token_however_its_header_is_spaced(tmp_path):
    async with ports_at(tmp_path) as ports:
        key, claims = ports.issuer.keys[0], json.dumps(ports.issuer.claims("bob")).encode()
        for start in (b"{\r\n  ", b"{\t", b" {"):
            signed = b".".join(map(base64url_encode, (start + b'"alg": "ES256"}', claims)))
            signature = get_algorithm_by_name("ES256").sign(signed, key.private)
            assert (
                await ports.by_amqp((signed + b"." + base64url_encode(signature)).decode()) is None
            )
        assert not ports.node.services.logins.is_token(b"correct-horse.battery.staple")


async def test_http_ports_offer_bearer_beside_basic(tmp_path):
    async with ports_at(tmp_path) as ports:
        for route in ROUTES:
            response = await ports.get(*route, ports.token(aud="other"))
            first, second = response.headers.get_list("www-authenticate")
            assert first.startswith("Basic realm=")
            assert second.startswith("Bearer realm=") and second.endswith('error="invalid_token"')


async def test_an_amqp_connection_follows_its_tokens(tmp_path):
    async with ports_at(tmp_path) as ports:
        login = "PLAIN", f"\0\0{ports.token(**ENDING)}".encode()
        renewed, idle = [await (await ports.amqp()).open(*login) for _ in range(2)]
        await renewed.call("connection.update-secret", ports.token().encode(), "")
        ports.expire()
        assert "has expired" in str(await idle.expect("connection.close"))
        await renewed.declare("q")
        renewed.write(amqp_edge.publishing("q"))
        await renewed.call("basic.get", "q", True)
        await renewed.call("connection.update-secret", ports.token(**INTERN).encode(), "")
        renewed.write(amqp_edge.publishing("q"))
        assert "may not WRITE" in str(await renewed.expect("channel.close"))
        renewed.send("connection.update-secret", ports.token("eve").encode(), "")
        assert "another user" in str(await renewed.expect("connection.close"))


async def test_a_token_that_logs_in_over_amqp_also_renews_with_small_frames(tmp_path):
    async with ports_at(tmp_path) as ports:
        token = ports.token(groups=MANY_GROUPS).encode()
        login = "PLAIN", b"\0\0" + token
        one, other = [await (await ports.amqp()).open(*login, frame_max=8192) for _ in range(2)]
        await one.call("connection.update-secret", token, "")
        one.send("connection.update-secret", token * 5, "")
        other.send("queue.declare", "q", *[False] * 5, {"padding": "x" * len(token)})
        for each in (one, other):
            assert "over frame_max" in str(await each.expect("connection.close"))


async def test_a_call_renews_the_streams_of_its_user_and_connection(tmp_path, monkeypatch):
    monkeypatch.setattr("logd.rpc.token_calls._CHECK_MS_MAX", 20)
    async with ports_at(tmp_path) as ports:
        where = {"topic_id": ports.node.broker.image.topic_ids["t"], "leader_epoch": -1}
        here, there = await ports.channel(), await ports.channel()

        async def stream(channel, method, request, user="bob"):
            login = [("authorization", f"Bearer {ports.token(user, **ENDING)}")]
            answer = getattr(log_pb2, f"{method}Response")
            opened = ClientStream(channel, LOG + method, answer, metadata=login)
            await opened.send(request)
            await opened.receive()
            return opened

        write = log_pb2.ProduceRequest(
            batches=[{**where, "acks": -1, "records": kafka.batch(b"v")}]
        )
        read = log_pb2.FetchRequest(add=[{**where, "subscription_id": 1}], credit_bytes=1 << 20)
        writing, reading = await stream(here, "Produce", write), await stream(here, "Fetch", read)
        others = await stream(there, "Produce", write), await stream(here, "Fetch", read, "eve")
        await who(here, authorization=f"Bearer {ports.token()}")
        ports.expire()
        async with asyncio.timeout(20):
            for each in others:
                with pytest.raises(AuthenticationError, match="has expired"):
                    await each.receive()
            await writing.send(write)
            assert (await writing.receive()).results[0].base_offset == 2
            await who(here, authorization=f"Bearer {ports.token(**INTERN)}")
            await writing.send(write)
            assert "may not WRITE" in (await writing.receive()).results[0].error.message
            while not (refusal := (await reading.receive()).partitions[0].error.message):
                pass
        assert "may not READ" in refusal


async def test_a_token_does_not_become_a_user_who_is_added_later(tmp_path):
    async with ports_at(tmp_path) as ports:
        await bearer(client := await ports.kafka(), ports.token(groups=[]))
        assert await produce(client) == TOPIC_AUTHORIZATION_FAILED
        await set_user(ports.node, "bob", super_user=True, certificate=True)
        with pytest.raises((EOFError, ConnectionError)):
            await produce(client)
