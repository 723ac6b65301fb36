"""Rules for `Group:NAME`: patterns, listings, explanations and older nodes."""

from __future__ import annotations

from dataclasses import replace

import pytest
from logd_wire.errors import AuthError

from logd.model.access import Operation, Permission, Resource
from logd.node.caller import Caller, TokenLogin
from logd.testing import run
from tests.support.rights import ROOT, rpc, rule, secure, services_of


def of_group(group, text, permission=Permission.ALLOW):
    return replace(rule(text), principal=f"Group:{group}", permission=permission)


def member_of(*groups):
    return Caller("sim:eve:1", "User:eve", token=TokenLogin(frozenset(groups), 7))


SHOP = of_group("shop", "READ group g"), of_group("shop", "READ topic *")
INTERNS = of_group("interns", "ALL topic b", Permission.DENY)


def test_patterns_and_listings_follow_the_groups_also_after_a_restart():
    async def scenario(cluster):
        async def targets():
            await services_of(cluster).groups.wait_loaded("g")
            [found] = (await rpc(cluster, ROOT, "Group/DescribeGroup", group_id="g")).members
            return sorted(each.topic for each in found.target)

        for name in "ab":
            await cluster.create_topic(name)
        await services_of(cluster).groups.find(ROOT, "g")
        await secure(cluster, *SHOP, INTERNS)
        await services_of(cluster).groups.wait_loaded("g")
        clerk, intern = member_of("shop"), member_of("shop", "interns")
        for caller, count in ((clerk, 2), (intern, 1), (member_of(), 0)):
            assert len((await rpc(cluster, caller, "Admin/DescribeTopics")).topics) == count
        member = {"group_id": "g", "member_id": "m", "rebalance_timeout_ms": 60_000}
        told = await rpc(cluster, intern, "Group/Heartbeat", **member, subscription_pattern=".*")
        await cluster.crash()
        await cluster.restart()
        assert await targets() == ["a"]
        await rpc(cluster, clerk, "Group/Heartbeat", **member, member_epoch=told.member_epoch)
        await cluster.clock.sleep_ms(2_000)
        assert await targets() == ["a", "b"]

    run(scenario)


def test_a_result_is_explained_by_its_groups():
    async def scenario(cluster):
        await secure(cluster, *SHOP, INTERNS)
        security, question = services_of(cluster).security, (Operation.READ, Resource.TOPIC, "b")
        intern = member_of("shop", "interns", *map(str, range(198)))
        me = await rpc(cluster, intern, "Access/WhoAmI")
        assert (len(me.groups), me.expires_ms, me.super_user) == (200, 7, False)
        assert security.check_access(intern, "User:eve", *question).rule == INTERNS
        with pytest.raises(AuthError, match="logd acl remove Group:interns --deny"):
            security.require(intern, *question)
        [denial] = security.own_denials()
        assert (denial.groups[:3], len(denial.groups)) == (("interns", "shop", "0"), 20)
        await secure(cluster, *SHOP)
        assert not security.own_denials()
        with pytest.raises(AuthError):
            security.check_access(intern, "User:eve", *question, groups=frozenset({"ops"}))

    run(scenario)
