"""Several issuers on a real node: their names, keys and rights stay apart."""

import json
from contextlib import AsyncExitStack, asynccontextmanager
from types import SimpleNamespace

import pytest
from logd_client.aio import Admin
from logd_wire.errors import AuthenticationError, InvalidRequestError, OverloadedError

from logd.amqp import methods
from logd.model.access import CLUSTER_NAME, Operation, Resource, Rule
from logd.node.logins.origin import Origin
from tests.security.test_tokens_on_every_port import (
    TOPIC_AUTHORIZATION_FAILED,
    Ports,
    bearer,
    produce,
)
from tests.support.issuer import Issuer
from tests.support.logins import EXPOSED_ADMIN, LOCAL, basic, node_at, set_user, who

HERE = Origin("ipv4:192.0.2.1:1", True)


@asynccontextmanager
async def with_issuers(directory):
    """`[oidc]`, `k8s` by discovery, and `corp` by a file."""
    async with AsyncExitStack() as held:
        main, k8s, corp = issuers = [held.enter_context(Issuer()) for _ in range(3)]
        keys = json.dumps({"keys": [corp.keys[0].jwk()]})
        (file := directory / "corp.json").write_text(keys, encoding="utf-16")
        settings = {f"listeners.{name}": "127.0.0.1:0" for name in ("amqp", "schema_registry")}
        settings |= {**EXPOSED_ADMIN, **main.settings(super_users="root")}
        settings |= k8s.settings("k8s", super_users='["backup"]', clock_skew_ms=0)
        settings |= corp.settings("corp", jwks_file=file)
        node = await held.enter_async_context(node_at(directory / "data", settings))
        await node.broker.topics.create_topic("t", partitions=1)
        yield Ports(node, main, held), *issuers


async def log_in(ports, token):
    return (await ports.node.services.logins.with_token(HERE, token.encode())).caller


async def rights_on_every_port(ports, token):
    async with Admin(ports.node.config.listeners.grpc, oauth_token=token) as admin:
        by_grpc = bool(await admin.list_topics())
    await bearer(kafka := await ports.kafka(), token)
    amqp = await (await ports.amqp()).open("PLAIN", f"\0\0{token}".encode())
    amqp.send("queue.declare", "q", *[False] * 5, {})
    routes = ("admin", "/metrics"), ("admin", "/api/queues"), ("schema_registry", "/config/t-value")
    return [
        by_grpc,
        {0: True, TOPIC_AUTHORIZATION_FAILED: False}[await produce(kafka)],
        methods.decode((await amqp.frame())[1])[0] == "queue.declare-ok",
        *[(await ports.get(*each, token)).status_code not in (401, 403) for each in routes],
    ]


@pytest.mark.parametrize("principal", ["User:{}bob", "Group:{}shop"])
async def test_the_same_names_get_different_rights_on_every_port(tmp_path, principal):
    async with with_issuers(tmp_path) as (ports, *issuers):
        tokens = [each.token("bob", groups=["shop"]) for each in issuers]
        change = ports.node.services.security.change_acls
        for prefix, allowed in zip(("", "k8s/", "corp/"), tokens, strict=True):
            rules = [
                Rule(principal.format(prefix), Operation.ALL, Resource.TOPIC, "*"),
                Rule(principal.format(prefix), Operation.DESCRIBE, Resource.CLUSTER, CLUSTER_NAME),
            ]
            await change(LOCAL, rules)
            for each in tokens:
                assert await rights_on_every_port(ports, each) == [each == allowed] * 6
            await change(LOCAL, [], rules)
        await bearer(kafka := await ports.kafka(), tokens[0])
        assert "another user" in (await bearer(kafka, tokens[1]))["error_message"]


async def test_nobody_gets_the_names_or_the_keys_of_another_issuer(tmp_path):
    async with with_issuers(tmp_path) as (ports, main, k8s, corp):
        channel = await ports.channel()
        for token, expected in (
            (
                k8s.token("system:serviceaccount:shop:api"),
                "User:k8s/system:serviceaccount:shop:api",
            ),
            (corp.token("k8s/bob"), "User:corp/k8s/bob"),
            (main.token("team/bob", groups=["k8s", "/k8s/shop"]), "User:team/bob"),
            (main.token("k8s/bob"), "another issuer's user"),
            (main.token(groups=["shop", "corp/shop"]), "a group of another issuer"),
            (main.token(iss=k8s.url), "unknown key"),
            (k8s.token(iss=main.url), "unknown key"),
            (k8s.token(iss=corp.url, headers={"kid": corp.keys[0].id}), "signature is wrong"),
            (k8s.token(iss=[k8s.url]), "from another issuer"),
            (k8s.token("x" * 256), "no valid user"),
            (k8s.token(lifetime_s=-1), "has expired"),
            (corp.token(lifetime_s=-1), "User:corp/ann"),
        ):
            assert expected in await who(channel, authorization=f"Bearer {token}")
        assert not corp.requests
        with pytest.raises(InvalidRequestError, match=r"belong to \[oidc.issuers.k8s\]"):
            await set_user(ports.node, "k8s/bob")
        await set_user(ports.node, "team/eve")
        logins = ports.node.services.logins
        with pytest.raises(AuthenticationError, match="name of an issuer's user"):
            logins.without_password(HERE._replace(certificate=names("k8s/bob")))
        assert logins.without_password(HERE._replace(certificate=names("k8s"))).caller


def names(name):
    return SimpleNamespace(cn=name)


async def test_a_user_from_before_the_issuer_keeps_its_name(tmp_path):
    async with node_at(tmp_path / "data", {}) as node:
        await set_user(node, "k8s/bob", certificate=True)
    async with with_issuers(tmp_path) as (ports, _, k8s, _):
        await set_user(ports.node, "k8s/bob")
        assert await who(await ports.channel(), authorization=basic("k8s/bob")) == "User:k8s/bob"
        with pytest.raises(AuthenticationError, match="name of a local user"):
            await log_in(ports, k8s.token("bob"))


async def test_only_the_listed_tokens_of_each_issuer_are_super_users(tmp_path):
    async with with_issuers(tmp_path) as (ports, *issuers):
        services = ports.node.services
        tokens = [each.token(name) for each in issuers for name in ("root", "backup")]
        callers = [await log_in(ports, each) for each in tokens]
        callers.append(
            services.logins.without_password(HERE._replace(certificate=names("root"))).caller
        )
        assert [at for at, each in enumerate(callers) if services.security.is_super(each)] == [0, 3]
        assert await rights_on_every_port(ports, tokens[3]) == [True] * 6
        question = Operation.READ, Resource.TOPIC, "t"
        assert services.security.check_access(LOCAL, "User:k8s/backup", *question).allowed
        assert not services.security.check_access(LOCAL, "User:backup", *question).allowed


async def test_health_and_metrics_name_the_issuer_that_is_away(tmp_path):
    async with with_issuers(tmp_path) as (ports, main, k8s, _):
        await log_in(ports, known := k8s.token())
        k8s.is_down = True
        k8s.rotate()
        with pytest.raises(OverloadedError):
            await log_in(ports, k8s.token())
        assert await log_in(ports, known)
        metrics = (await ports.get("admin", "/metrics", main.token("root"))).text.splitlines()
        problems = dict((await ports.node.services.cluster.condition(LOCAL)).problems)
    assert problems["issuer_unreachable"].startswith("the keys of oidc.issuers.k8s.issuer cannot")
    assert {
        "logd_oidc_issuer_unreachable 1.0",
        f'logd_oidc_fetch_failing{{issuer="{k8s.url}"}} 1.0',
        f'logd_oidc_fetch_failing{{issuer="{main.url}"}} 0.0',
        f'logd_oidc_keys{{issuer="{k8s.url}"}} 1.0',
    } <= set(metrics)
