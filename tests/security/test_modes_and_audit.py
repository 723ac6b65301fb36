"""Mode `report` tells who would be refused, and `logd.audit` records denials and changes."""

from __future__ import annotations

import asyncio
import logging
from dataclasses import replace

import pytest
from logd_wire.errors import AuthError, InvalidRequestError

from logd.metadata import SetUser
from logd.model.access import Mode
from logd.node.audit import DENIALS_MAX, LINES_PER_MINUTE, LOGIN, RECENT_MS, Audit
from logd.node.caller import Caller
from logd.testing import run
from tests.support.rights import (
    ANN,
    BOB,
    NOBODY,
    PASSWORD,
    ROOT,
    errors_in,
    rpc,
    secure,
    services_of,
)

ADMIN = SetUser("admin", PASSWORD, super_user=True)


def test_enforcing_waits_for_the_denials_of_all_nodes():
    async def scenario(cluster):
        security = services_of(cluster).security
        await cluster.create_topic("t")
        await security.set_user(ROOT, ADMIN)
        await secure(cluster, mode=Mode.REPORT, node=2)
        await asyncio.sleep(1)
        for caller, node in ((ANN, 2), (ANN, 2), (NOBODY, 3)):
            assert not errors_in(await rpc(cluster, caller, "Admin/DescribeCluster", node=node))
        told = await rpc(cluster, ROOT, "Access/ListDenials")
        assert [
            (n.node_id, d.principal, d.operation, d.times) for n in told.nodes for d in n.denials
        ] == [(2, "User:ann", "DESCRIBE", 2), (3, "User:ANONYMOUS", "LOGIN", 1)]
        with pytest.raises(InvalidRequestError, match=r"2 kinds .* User:ann .* on node 2"):
            await security.set_mode(ROOT, Mode.ENFORCED)
        await secure(cluster, "DESCRIBE cluster", mode=Mode.REPORT, node=2)
        with pytest.raises(InvalidRequestError, match=r"1 kind .* on node 3"):
            await security.set_mode(ROOT, Mode.ENFORCED)
        await cluster.stop(2)
        await asyncio.sleep(RECENT_MS / 1000)
        with pytest.raises(InvalidRequestError, match=r"node 2 did not answer \("):
            await security.set_mode(ROOT, Mode.ENFORCED)
        await cluster.restart(2)
        assert not cluster.process.node.gauges().is_enforcing
        assert await security.set_mode(ROOT, Mode.ENFORCED) is Mode.ENFORCED
        assert cluster.process.node.gauges().is_enforcing

    run(scenario, nodes=3)


def test_an_idle_reader_stands_in_the_way_until_it_leaves():
    async def scenario(cluster):
        services = services_of(cluster)
        await cluster.create_topic("t")
        reader = services.records.reader(ANN)
        reader.add(1, services.topics.describe(ROOT, "t").topic_id, 0, 0, -1)
        await secure(cluster, mode=Mode.REPORT)
        for is_open in (True, False):
            await asyncio.sleep(RECENT_MS / 1000 + 1)
            assert [each.recent for each in services.security.own_denials()] == [is_open]
            reader.close()

    run(scenario)


@pytest.mark.parametrize("mode", Mode)
def test_nobody_becomes_or_takes_over_a_super_user(mode):
    async def scenario(cluster):
        security = services_of(cluster).security
        await security.set_user(ROOT, ADMIN)
        await secure(cluster, "ALL cluster", mode=mode)
        certificate_of_admin = Caller("host:4", "User:admin")
        for caller in (NOBODY, ANN, certificate_of_admin):
            for change in (
                SetUser("ann", super_user=True, by_super=True),
                SetUser("admin", PASSWORD),
                SetUser("admin", certificate=True),
                SetUser("admin", super_user=False, force=True),
            ):
                with pytest.raises(AuthError):
                    await security.set_user(caller, change)
            with pytest.raises(AuthError):
                await security.remove_user(caller, "admin", force=True)

    run(scenario)


def test_changes_and_refusals_are_logged_with_who_did_them(caplog):
    async def scenario(cluster):
        security = services_of(cluster).security
        await secure(cluster, "READ topic t*")
        user = await security.set_user(ROOT, SetUser("bob", PASSWORD))
        bob = replace(BOB, user_id=user.user_id)
        await security.set_user(bob, SetUser("bob", PASSWORD))
        for pause_s in (0, 0, 61):
            await asyncio.sleep(pause_s)
            await rpc(cluster, bob, "Access/SetUser", name="bob", certificate=True)
        await security.remove_user(ROOT, "bob")

    with caplog.at_level(logging.INFO, "logd.audit"):
        run(scenario)
    assert [each.message for each in caplog.records if each.name == "logd.audit"] == [
        "Node:1 at local set the mode to enforced by force",
        "Node:1 at local added rule ALLOW User:ann READ topic t*",
        "Node:1 at local set user bob (new password)",
        "User:bob at host:2 set user bob (new password)",
        "refused User:bob at host:2: ALTER CLUSTER kafka-cluster (count 1)",
        "refused User:bob at host:2: ALTER CLUSTER kafka-cluster (count 3)",
        "Node:1 at local removed user bob",
    ]


def test_failed_logins_fill_neither_memory_nor_the_log(caplog):
    async def scenario(cluster):
        audit = Audit(cluster.clock)
        audit.denied(ANN, "READ", "TOPIC", "t", refused=True)
        caplog.clear()
        for number in range(1_000):
            audit.denied(Caller("host:5", f"User:\n{number}"), LOGIN, "", "wrong", refused=True)
        assert len(caplog.text.splitlines()) == LINES_PER_MINUTE
        principals = [each.principal for each, _ in audit.denials()]
        assert len(principals) == DENIALS_MAX + 1 and "User:ann" in principals
        await asyncio.sleep(61)
        audit.denied(NOBODY, LOGIN, "", "wrong", refused=True)
        assert f"{1_000 - LINES_PER_MINUTE} denials were not logged" in caplog.messages

    run(scenario)
