"""Members of share groups, and what operators see and do through both ports."""

from __future__ import annotations

import asyncio

import pytest
from logd_client import Offset, TopicPartition
from logd_wire.errors import GroupNotEmptyError, InvalidConfigError, InvalidGroupError

from logd.kafka.errors import Code
from logd.testing import run
from tests.integration.shares.rig import begin, position
from tests.support.rights import ANN, ROOT, secure
from tests.support.shares import (
    ACCEPT,
    GROUP,
    Member,
    answers_in,
    at_coordinator,
    configure,
)

T0 = TopicPartition("t", 0)


async def offsets(cluster, topics=None):
    asked = [{"group_id": GROUP, "topics": topics}]
    [group] = (await at_coordinator(cluster, "DescribeShareGroupOffsets", 1, groups=asked))[
        "groups"
    ]
    return [
        (it["start_offset"], it["lag"]) for each in group["topics"] for it in each["partitions"]
    ]


async def move(cluster, offset):
    topics = [{"topic_name": "t", "partitions": [{"partition_index": 0, "start_offset": offset}]}]
    answer = await at_coordinator(
        cluster, "AlterShareGroupOffsets", 0, group_id=GROUP, topics=topics
    )
    return Code(answer["error_code"] or answers_in(answer)[0]["error_code"])


def test_members_share_partitions_until_they_leave_or_fall_silent():
    async def scenario(cluster):
        a = await begin(cluster, partitions=2, share_session_timeout_ms=10_000)
        assert a.assigned == [0, 1]
        b = await Member(cluster, "b").join()
        await a.heartbeat()
        assert sorted(a.assigned + b.assigned) == [0, 1]
        c = await Member(cluster, "c").join()
        assert c.assigned
        assert (await Member(cluster, "d").heartbeat())["error_code"] == Code.GROUP_MAX_SIZE_REACHED
        assert (await a.heartbeat(99))["error_code"] == Code.FENCED_MEMBER_EPOCH
        await c.leave()
        for _ in range(3):
            await asyncio.sleep(4)
            before = a.member_epoch
            await a.heartbeat()
        assert a.assigned == [0, 1]
        assert (await a.heartbeat(before))["assignment"], "its last answer may have been lost"
        assert (await b.heartbeat())["error_code"] == Code.UNKNOWN_MEMBER_ID

    run(scenario, config={"shares.members_max": "3"})


def test_both_ports_show_a_share_group():
    async def scenario(cluster):
        a, admin = await begin(cluster), cluster.admin()
        held = await a.fetch(5)
        await a.say(ACCEPT, held[0], held[3])
        [listed], group = await admin.list_groups(), await admin.describe_group(GROUP)
        assert (listed.type, listed.state, group.type) == ("share", "stable", "share")
        assert [(it.protocol, it.assigned) for it in group.members] == [("share", (T0,))]
        assert await admin.group_offsets(GROUP) == {T0: 1}
        assert await offsets(cluster) == [(1, 8)]
        assert await offsets(cluster, [{"topic_name": "u", "partitions": [0]}]) == [(-1, -1)]
        [listed] = (await a.connection.call("ListGroups", 5, types_filter=["Share"]))["groups"]
        assert (listed["protocol_type"], listed["group_state"]) == ("share", "Stable")
        [group] = (await a.connection.call("ShareGroupDescribe", 1, group_ids=[GROUP]))["groups"]
        assert [it["member_id"] for it in group["members"]] == ["a"]
        await asyncio.sleep(15)
        [gauge] = cluster.process.node.gauges().groups.lags
        assert (gauge.group_id, gauge.records) == (GROUP, 8) and gauge.lag_ms > 5_000

    run(scenario)


@pytest.mark.parametrize("port", ["kafka", "grpc"])
def test_a_seek_needs_an_empty_group_and_reaches_a_session_that_has_stayed_open(port):
    async def seek(cluster):
        if port == "kafka":
            return await move(cluster, 0)
        try:
            await cluster.admin().alter_group_offsets(GROUP, Offset.BEGINNING, dry_run=False)
        except GroupNotEmptyError:
            return Code.NON_EMPTY_GROUP
        return Code.NONE

    async def scenario(cluster):
        a = await begin(cluster, 3)
        await a.say(ACCEPT, *await a.fetch())
        assert await seek(cluster) is Code.NON_EMPTY_GROUP
        await a.heartbeat(-1)
        assert await seek(cluster) is Code.NONE
        await a.join()
        assert [it[1:3] for it in await a.fetch(max_wait_ms=8_000)] == [(0, 1), (1, 1), (2, 1)]

    run(scenario)


def test_offsets_create_a_group_and_are_deleted_by_topic_or_with_it():
    async def scenario(cluster):
        await (await begin(cluster)).leave()
        await cluster.admin().delete_group(GROUP)
        assert await cluster.admin().list_groups() == []
        assert await move(cluster, -2) is Code.OFFSET_OUT_OF_RANGE
        assert await move(cluster, 11) is Code.NONE
        assert await offsets(cluster) == [(11, 0)]
        assert await move(cluster, 8) is Code.NONE
        a = await Member(cluster).join()
        assert await a.offsets() == [8, 9]
        asked = {"group_id": GROUP, "topics": [{"topic_name": "t"}]}
        refused = await at_coordinator(cluster, "DeleteShareGroupOffsets", 0, **asked)
        assert refused["error_code"] == Code.NON_EMPTY_GROUP
        await a.leave()
        await at_coordinator(cluster, "DeleteShareGroupOffsets", 0, **asked)
        assert await offsets(cluster) == []
        assert await (await Member(cluster).join()).offsets(2) == [0, 1]

    run(scenario)


def test_an_id_names_one_kind_of_group():
    async def scenario(cluster):
        a = await begin(cluster)
        await a.fetch()
        await a.leave()
        async with cluster.consumer("t", group_id=GROUP) as consumer:
            with pytest.raises(InvalidGroupError, match="is a share group"):
                await consumer.getone()
        join = {"protocol_type": "consumer", "protocols": [{"name": "range"}]}
        times = {"session_timeout_ms": 10_000, "rebalance_timeout_ms": 10_000}
        refused = await at_coordinator(cluster, "JoinGroup", 3, group_id=GROUP, **join, **times)
        assert refused["error_code"] == Code.INCONSISTENT_GROUP_PROTOCOL
        topics = [{"name": "t", "partitions": [{"committed_offset": 5}]}]
        answer = await at_coordinator(cluster, "OffsetCommit", 8, group_id=GROUP, topics=topics)
        assert answer["topics"][0]["partitions"][0]["error_code"] == Code.GROUP_ID_NOT_FOUND
        assert await position(cluster) == (0, 10)
        await cluster.admin().alter_group_offsets("readers", {T0: 1}, dry_run=False)
        refused = await Member(cluster, group="readers").heartbeat()
        assert refused["error_code"] == Code.GROUP_ID_NOT_FOUND
        assert "is a consumer group" in refused["error_message"]

    run(scenario)


def test_rights_end_within_a_session_and_nobody_continues_that_of_another_user():
    async def scenario(cluster):
        await begin(cluster, 1)
        await secure(cluster, f"READ group {GROUP}", "READ topic t", "DESCRIBE topic t")
        a = await Member(cluster, caller=ANN).join()
        held = await a.fetch()
        other = Member(cluster, caller=ROOT)
        assert await other.say(ACCEPT, *held, share_session_epoch=1) is Code.SHARE_SESSION_NOT_FOUND
        waiting = asyncio.create_task(a.fetch_response(max_wait_ms=60_000))
        await asyncio.sleep(1)
        await secure(cluster, f"READ group {GROUP}", "DESCRIBE topic t")
        [answer] = answers_in(await asyncio.wait_for(waiting, 2))
        assert answer["error_code"] == Code.TOPIC_AUTHORIZATION_FAILED
        assert await a.say(ACCEPT, *held) is Code.TOPIC_AUTHORIZATION_FAILED
        await secure(cluster, "READ topic t")
        assert await a.say(ACCEPT, *held) is Code.GROUP_AUTHORIZATION_FAILED

    run(scenario)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("share.auto.offset.reset", "none"),
        ("share.auto.offset.reset", "by_duration:P"),
        ("share.auto.offset.reset", "by_duration:PT-1H"),
        ("share.delivery.count.limit", "1"),
        ("share.isolation.level", "serializable"),
        ("share.heartbeat.interval.ms", "1m"),
    ],
)
def test_a_bad_setting_is_refused_by_its_name(name, value):
    async def scenario(cluster):
        with pytest.raises(InvalidConfigError, match=name):
            await configure(cluster, **{name: value})

    run(scenario)
