"""The settings of a group, and the subscriptions that Kafka's clients build; on a virtual clock."""

from __future__ import annotations

import asyncio

import pytest
from logd_wire.errors import InvalidConfigError

from logd.kafka.errors import Code
from logd.testing import run
from tests.security.test_every_call_needs_its_right import kafka
from tests.support.cluster_metadata import broker, formed, same_image
from tests.support.loops import until
from tests.support.rights import ANN, ROOT, rpc, secure

SESSION, INTERVAL = "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"
GROUP = {"resource_type": 32, "resource_name": "g"}
DEFAULTS = {SESSION: ("45000", 5), INTERVAL: ("1000", 5)}


async def alter(cluster, values, operation=0, api="IncrementalAlterConfigs", caller=ROOT, **fields):
    how = {"config_operation": operation} if operation else {}
    configs = [{"name": n, "value": v, **how} for n, v in values.items()]
    told = await kafka(cluster, caller, api, resources=[GROUP | {"configs": configs}], **fields)
    return told["responses"][0]["error_code"]


async def described(cluster, caller=ROOT):
    [told] = (await kafka(cluster, caller, "DescribeConfigs", resources=[GROUP]))["results"]
    found = {each["name"]: (each["value"], each["config_source"]) for each in told["configs"]}
    return told["error_code"] or {name: found[name] for name in DEFAULTS}


async def beat(cluster, **fields):
    await rpc(cluster, ROOT, "Group/FindCoordinator", group_id="g")
    me = {"group_id": "g", "member_id": "m", "rebalance_timeout_ms": 600_000}
    return await kafka(cluster, ROOT, "ConsumerGroupHeartbeat", **me, **fields)


def test_settings_are_set_replaced_and_deleted_and_refusals_change_nothing():
    async def scenario(cluster):
        for bad in (
            {SESSION: "soon"},
            {SESSION: "999"},
            {SESSION: None},
            {INTERVAL: "23s"},
            {"x": "1"},
        ):
            assert await alter(cluster, bad) == Code.INVALID_CONFIG
        assert await alter(cluster, {SESSION: "55s"}, operation=2) == Code.INVALID_CONFIG
        assert not await alter(cluster, {SESSION: "55s"}, validate_only=True)
        assert not await alter(cluster, {SESSION: None, "x": None}, operation=1)
        assert await described(cluster) == DEFAULTS
        assert not await alter(cluster, {SESSION: "55s"})
        assert not await alter(cluster, {INTERVAL: "23s"})
        assert await described(cluster) == {SESSION: ("55000", 8), INTERVAL: ("23000", 8)}
        assert not await alter(cluster, {INTERVAL: "7000"}, api="AlterConfigs")
        assert await described(cluster) == DEFAULTS | {INTERVAL: ("7000", 8)}
        assert not await alter(cluster, {INTERVAL: None}, operation=1)
        assert not broker(cluster, 1).image.group_configs

    run(scenario)


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize("seconds", [8, 70])
def test_a_member_lives_by_the_settings_of_its_group(seconds, is_running):
    async def scenario(cluster):
        said, admin = {"subscribed_topic_names": ["t"]}, cluster.admin()
        if is_running:
            said = {"member_epoch": (await beat(cluster, **said))["member_epoch"]}
        await alter(cluster, {SESSION: f"{seconds}s", INTERVAL: "3s"})
        assert (await beat(cluster, **said))["heartbeat_interval_ms"] == 3_000
        await asyncio.sleep(seconds - 1)
        assert [each.members for each in await admin.list_groups()] == [1]
        await asyncio.sleep(3)
        assert not any(each.members for each in await admin.list_groups())

    run(scenario)


def test_settings_reach_every_node_and_survive_restarts():
    async def scenario(cluster):
        await formed(cluster, 1, 2, 3)
        for node in (1, 2, 3):
            await cluster.admin(node=node).configure_group(f"g{node}", {SESSION: "1m"})
        await cluster.restart(2)
        await until(same_image(cluster, 1, 2, 3))
        assert list(broker(cluster, 2).image.group_configs) == ["g1", "g2", "g3"]

    run(scenario, nodes=3)


def test_a_repeated_request_undoes_nothing_and_the_groups_are_bounded(monkeypatch):
    monkeypatch.setattr("logd.metadata.group_configs.CONFIGURED_GROUPS_MAX", 1)

    async def scenario(cluster):
        for drawn, value in ((b"a", "10s"), (b"b", "20s"), (b"a", "10s")):
            change = {"group_id": "g", "set_config": {SESSION: value}, "request_id": drawn * 16}
            await rpc(cluster, ROOT, "Group/AlterGroupConfig", **change)
        assert (await cluster.admin().group_config("g"))[SESSION].value == "20000"
        with pytest.raises(InvalidConfigError, match="have settings already"):
            await cluster.admin().configure_group("other", {SESSION: "10s"})

    run(scenario)


def test_settings_need_their_own_rights():
    async def scenario(cluster):
        await secure(cluster, "READ group g", "CREATE topic t")
        assert await described(cluster, ANN) == Code.GROUP_AUTHORIZATION_FAILED
        assert await alter(cluster, {SESSION: "1m"}, caller=ANN) == Code.GROUP_AUTHORIZATION_FAILED
        topic = {"name": "t", "num_partitions": 1, "replication_factor": 1}
        [made] = (await kafka(cluster, ANN, "CreateTopics", topics=[topic]))["topics"]
        assert made["topic_config_error_code"] == Code.TOPIC_AUTHORIZATION_FAILED

    run(scenario)


TENANTS = [f"(^tenant-{n:03}[.]events[.].*)" for n in range(1_000)]
SUBSCRIPTIONS = {
    "impossible names": (["t", " payments", "", "..", "é", "x" * 250], "", 1),
    "only impossible names": (["a b"], "", 0),
    "nothing": ([], "", 0),
    "many names": (["t", *map(str, range(5_000))], "", 1),
    "many patterns": ([], "|".join([*TENANTS, "(^t)"]), 1),
    "more than a record holds": ([f"{n:0249}" for n in range(5_000)], "", Code.INVALID_REQUEST),
    "many repetitions": ([], "x{900}y" * 200, Code.INVALID_REGULAR_EXPRESSION),
}


@pytest.mark.parametrize("case", SUBSCRIPTIONS)
def test_a_member_gets_the_topics_that_exist_among_those_it_names(case):
    names, pattern, expected = SUBSCRIPTIONS[case]

    async def scenario(cluster):
        await cluster.create_topic("t")
        told = await beat(cluster, subscribed_topic_names=names, subscribed_topic_regex=pattern)
        assert (told["error_code"] or len(told["assignment"]["topic_partitions"])) == expected

    run(scenario)
