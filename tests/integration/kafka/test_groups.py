"""The group APIs over a socket, on a real node."""

from __future__ import annotations

import pytest

from logd.groups.classic.consumers import assigned, encode_assignment, encode_subscription
from logd.kafka.errors import Code
from logd.kafka.schema import SCHEMAS
from logd.node.caller import Caller
from tests.support.kafka import batch, producing

ME = Caller("test")
READS = encode_subscription(["t"])
HOLDS = encode_assignment({"t": [0, 2]})
JOIN = {
    "group_id": "g",
    "session_timeout_ms": 60_000,
    "protocol_type": "consumer",
    "protocols": [{"name": "range", "metadata": READS}],
}
MODERN = {"group_id": "g", "rebalance_timeout_ms": 86_400_000, "subscribed_topic_names": ["t"]}


@pytest.fixture
async def client(kafka):
    connected = await kafka.connect()
    await until_coordinating(connected)
    return connected


async def until_coordinating(client):
    """A request waits 1 s for a coordinator that is loading, and a busy machine may take longer."""
    assert not (await client.call("FindCoordinator", 0, key="g"))["error_code"]
    while code := (await client.call("ListGroups", 0))["error_code"]:
        assert code == Code.COORDINATOR_LOAD_IN_PROGRESS


async def member(client, **fields):
    """Form a group of one; returns the fields that name its member."""
    joined = await client.call("JoinGroup", 5 if fields else 3, **JOIN | fields)
    me = {
        "group_id": "g",
        "member_id": joined["member_id"],
        "generation_id": joined["generation_id"],
    }
    shares = [{"member_id": me["member_id"], "assignment": HOLDS}]
    assert (await client.call("SyncGroup", 3, **me, assignments=shares))["assignment"] == HOLDS
    return me


def committing(offset, group_id="g", member_id="", generation_id=-1, to=(("t", 0),)):
    topics = [
        {"name": name, "partitions": [{"partition_index": index, "committed_offset": offset}]}
        for name, index in to
    ]
    return {
        "group_id": group_id,
        "member_id": member_id,
        "generation_id_or_member_epoch": generation_id,
        "topics": topics,
    }


def column(response, name="error_code"):
    return [each[name] for topic in response["topics"] for each in topic["partitions"]]


async def commit(client, offset, **fields):
    return column(await client.call("OffsetCommit", 9, **committing(offset, **fields)))


async def committed(client):
    return column(
        await client.call("OffsetFetch", 7, group_id="g", topics=None), "committed_offset"
    )


async def life_of_a_group(kafka, client, version):
    async def call(api, **fields):
        nearest = min(SCHEMAS[api].versions, key=lambda each: abs(each - version))
        return await client.call(api, nearest, **fields)

    found = await call("FindCoordinator", key="g", coordinator_keys=["g"])
    assert "{host}:{port}".format(**(found["coordinators"] or [found])[0]) == kafka.address
    joined = await call("JoinGroup", **JOIN)
    if version >= 4:
        assert joined["error_code"] == Code.MEMBER_ID_REQUIRED
        joined = await call("JoinGroup", **JOIN, member_id=joined["member_id"])
    assert [each["metadata"] for each in joined["members"]] == [READS]
    named = {"member_id": joined["leader"]}
    me = {"group_id": "g", "generation_id": 1, **named}
    synced = await call("SyncGroup", **me, assignments=[{**named, "assignment": HOLDS}])
    assert synced["assignment"] == HOLDS
    assert (await call("Heartbeat", **me))["error_code"] == 0
    assert column(await call("OffsetCommit", **committing(7, **me))) == [0]
    asked = {"group_id": "g", "topics": [{"name": "t", "partition_indexes": [0, 1]}]}
    # franz-go names its classic member, too.
    fetched = await call("OffsetFetch", **asked, groups=[asked | named | {"member_epoch": 1}])
    assert column((fetched["groups"] or [fetched])[0], "committed_offset") == [7, -1]
    assert [each["protocol_type"] for each in (await call("ListGroups"))["groups"]] == ["consumer"]
    group, missing = (await call("DescribeGroups", groups=["g", "other"]))["groups"]
    assert (group["group_state"], group["protocol_data"]) == ("Stable", "range")
    assert [(m["client_host"], m["member_assignment"]) for m in group["members"]] == [
        ("/127.0.0.1", HOLDS)
    ]
    assert (missing["group_state"], missing["error_code"]) == ("Dead", 69 if version >= 6 else 0)
    for deleting, leaving in ((Code.NON_EMPTY_GROUP, 0), (0, Code.UNKNOWN_MEMBER_ID)):
        assert (await call("DeleteGroups", groups_names=["g"]))["results"][0][
            "error_code"
        ] == deleting
        left = await call("LeaveGroup", group_id="g", **named, members=[named])
        assert (left["members"] or [left])[0]["error_code"] == leaving
    assert (await call("ListGroups"))["groups"] == []


async def test_a_group_lives_in_every_version(kafka):
    client = await kafka.connect()
    await until_coordinating(client)
    for version in range(10):
        await life_of_a_group(kafka, client, version)


async def test_logd_sees_classic_members_offsets_and_lags(kafka, client):
    groups, me = kafka.node.services.groups, await member(client)
    await client.call("Produce", 9, **producing("t", batch(b"a", b"b", b"c")))
    await commit(client, 1, **me)
    await commit(client, -2, **me, to=[("t", 2)])
    assert await committed(client) == [1, -2]
    assert [each.offset for each in await groups.fetch_offsets(ME, "g", None)] == [1]
    lags = [(each.position.member_id, each.records) for each in await groups.lag(ME, "g")]
    assert lags == [(me["member_id"], 2), ("", 0), (me["member_id"], 0)]
    assert kafka.node.gauges().groups.members == (("g", 1),)


async def test_an_empty_group_changes_its_kind_and_keeps_its_offsets(client):
    me = await member(client)
    await commit(client, 5, **me)
    await client.call("LeaveGroup", 0, group_id="g", member_id=me["member_id"])

    told = await client.call("ConsumerGroupHeartbeat", 0, **MODERN)
    assert told["assignment"]["topic_partitions"][0]["partitions"] == [0, 1, 2]
    assert await committed(client) == [5]
    named = {"group_id": "g", "member_id": told["member_id"]}
    assert await commit(client, 6, **named, generation_id=told["member_epoch"]) == [0]
    assert await commit(client, 9, **named, generation_id=1) == [Code.STALE_MEMBER_EPOCH]
    assert await commit(client, 9) == [Code.UNKNOWN_MEMBER_ID]
    assert (await client.call("JoinGroup", 3, **JOIN | {"protocol_type": "connect"}))[
        "error_code"
    ] == Code.INCONSISTENT_GROUP_PROTOCOL
    (group,) = (await client.call("ConsumerGroupDescribe", 1, group_ids=["g"]))["groups"]
    assert group["members"][0]["assignment"]["topic_partitions"][0]["topic_name"] == "t"
    (group,) = (await client.call("DescribeGroups", 2, groups=["g"]))["groups"]
    assert assigned("consumer", group["members"][0]["member_assignment"]) == {"t": (0, 1, 2)}
    for kind, count in (("Consumer", 1), ("Classic", 0)):
        assert len((await client.call("ListGroups", 5, types_filter=[kind]))["groups"]) == count
    await client.call("ConsumerGroupHeartbeat", 1, **named, member_epoch=-1)

    assert (await member(client))["generation_id"] > told["member_epoch"]
    assert await committed(client) == [6]


async def test_a_mixed_group_shows_both_kinds(kafka, client):
    me = await member(client)
    told = await client.call("ConsumerGroupHeartbeat", 1, **MODERN, member_id="new")
    assert told["error_code"] == 0
    assert await commit(client, 5, **me) == [0]
    assert await commit(client, 6, **me | {"generation_id": 99}) == [Code.ILLEGAL_GENERATION]
    (group,) = (await client.call("ConsumerGroupDescribe", 1, group_ids=["g"]))["groups"]
    kinds = {each["member_id"]: each["member_type"] for each in group["members"]}
    assert kinds == {me["member_id"]: 0, "new": 1}


async def test_a_classic_member_waits_for_an_instance_id_in_use(client, caplog):
    static = MODERN | {"member_id": "new", "instance_id": "pod"}
    for epoch, code in ((0, Code.COORDINATOR_LOAD_IN_PROGRESS), (-2, 0)):
        await client.call("ConsumerGroupHeartbeat", 1, **static, member_epoch=epoch)
        joined = await client.call("JoinGroup", 5, **JOIN, group_instance_id="pod")
        assert joined["error_code"] == code
    assert "another consumer is 'pod' still" in caplog.text


@pytest.mark.parametrize(
    ("api", "fields", "reason"),
    [
        ("ConsumerGroupHeartbeat", MODERN | {"member_id": "m"}, "its protocol type is 'connect'"),
        ("JoinGroup", JOIN | {"session_timeout_ms": 5}, "session.timeout.ms is 5"),
        ("Heartbeat", {"group_id": "g", "member_id": "gone"}, "no member 'gone'"),
        ("LeaveGroup", {"group_id": "g", "members": [{"member_id": "gone"}]}, "no member 'gone'"),
        ("OffsetCommit", committing(1), "only they commit"),
        ("OffsetCommit", committing(1, "g2", to=[("t", 9)]), "no partition t[9]"),
        ("DeleteGroups", {"groups_names": ["g"]}, "1 classic Kafka member"),
    ],
)
async def test_the_log_gives_a_refusals_group_and_reason_once(client, caplog, api, fields, reason):
    await client.call("JoinGroup", 3, **JOIN | {"protocol_type": "connect"})
    for _ in range(2):
        await client.call(api, max(SCHEMAS[api].versions), **fields)
    (line,) = (each for each in caplog.messages if "refusing" in each)
    assert " in group 'g" in line and reason in line


async def test_pipelined_commits_keep_their_order(client):
    # The first one waits for its unknown topic.
    client.send("OffsetCommit", 9, **committing(-1, to=[("t", 0), ("t", 3), ("none", 0)]))
    for offset in range(150):
        client.send("OffsetCommit", 9, **committing(offset))
    assert [column(await client.receive()) for _ in range(151)] == [[0, 3, 3]] + [[0]] * 150
    assert await committed(client) == [149]


async def test_only_offsets_of_unread_topics_are_deleted(kafka, client):
    await kafka.node.broker.topics.create_topic("u", partitions=1)
    topics = [{"name": name, "partitions": [{"partition_index": 0}]} for name in "tu"]
    missing = await client.call("OffsetDelete", 0, group_id="g", topics=topics)
    assert missing["error_code"] == Code.GROUP_ID_NOT_FOUND
    assert await commit(client, 4, **await member(client), to=[("t", 0), ("u", 0)]) == [0, 0]
    topics[1]["partitions"].append({"partition_index": -1})
    deleted = await client.call("OffsetDelete", 0, group_id="g", topics=topics)
    assert column(deleted) == [Code.GROUP_SUBSCRIBED_TO_TOPIC, 0, Code.UNKNOWN_TOPIC_OR_PARTITION]
    assert await committed(client) == [4]


async def test_a_restarted_static_member_fences_its_predecessor(client):
    static = {"group_instance_id": "pod-1"}
    old = await member(client, **static)
    joined = await client.call("JoinGroup", 9, **JOIN, **static)
    assert (joined["generation_id"], joined["skip_assignment"]) == (1, True)
    assert (await client.call("Heartbeat", 4, **old, **static))[
        "error_code"
    ] == Code.FENCED_INSTANCE_ID
    fenced = await client.call("OffsetCommit", 9, **committing(1, **old), **static)
    assert column(fenced) == [Code.FENCED_INSTANCE_ID]


async def test_the_largest_group_fits_its_record(client, caplog):
    large = [{"name": "range", "metadata": bytes((768 << 10) - 150)}]
    joined = await client.call("JoinGroup", 3, **JOIN | {"protocols": large})
    assert (await client.call("JoinGroup", 3, **JOIN))["error_code"] == Code.GROUP_MAX_SIZE_REACHED
    assert "and the limit is 786432" in caplog.text
    named = {"member_id": joined["member_id"]}
    for excess, code in ((1, Code.GROUP_MAX_SIZE_REACHED), (0, 0)):
        shares = [{**named, "assignment": bytes((248 << 10) + excess)}]
        synced = await client.call(
            "SyncGroup", 5, group_id="g", generation_id=1, **named, assignments=shares
        )
        assert synced["error_code"] == code


async def test_refusals_have_the_codes_that_clients_act_on(kafka):
    client = await kafka.connect()
    topics = [{"name": "t", "partition_indexes": [0]}]
    assert column(await client.call("OffsetFetch", 3, group_id="g", topics=topics)) == [
        Code.NOT_COORDINATOR
    ]
    found = await client.call("FindCoordinator", 2, key="payments", key_type=2)
    assert found["error_code"] == Code.INVALID_REQUEST
    await until_coordinating(client)
    for fields, code in (
        ({"group_id": ""}, Code.INVALID_GROUP_ID),
        ({"session_timeout_ms": 5}, Code.INVALID_SESSION_TIMEOUT),
        ({"protocols": []}, Code.INCONSISTENT_GROUP_PROTOCOL),
        ({"protocols": JOIN["protocols"] * 33}, Code.INVALID_REQUEST),
        ({"member_id": "stranger"}, Code.UNKNOWN_MEMBER_ID),
    ):
        assert (await client.call("JoinGroup", 9, **JOIN | fields))["error_code"] == code
    assert await commit(client, 1, generation_id=3) == [Code.UNKNOWN_MEMBER_ID]


@pytest.mark.timeout(30)
async def test_commits_for_a_deleted_topic_do_not_hold_up_the_heartbeat(kafka, client):
    me = await member(client)
    await kafka.node.broker.topics.delete_topic("t")
    for offset in range(200):
        client.send("OffsetCommit", 9, **committing(offset, **me))
    for _ in range(200):
        assert column(await client.receive()) == [Code.UNKNOWN_TOPIC_OR_PARTITION]
    assert (await client.call("Heartbeat", 4, **me))["error_code"] == 0
    await kafka.node.broker.topics.create_topic("t")
    assert await commit(client, 0, **me) == [0]


async def test_a_commit_that_crosses_a_heartbeat_counts_for_held_partitions(kafka, client):
    await kafka.node.broker.topics.create_topic("u")
    first = await client.call("ConsumerGroupHeartbeat", 1, **MODERN, member_id="a")
    await kafka.node.broker.topics.alter_topic("t", set_config={}, delete_config=(), partitions=4)
    old = new = first["member_epoch"]
    while new == old:
        said = MODERN | {"member_id": "a", "member_epoch": old}
        new = (await client.call("ConsumerGroupHeartbeat", 1, **said))["member_epoch"]
    for offset, epoch, topic, code in (
        (1, old, "t", Code.NONE),
        (2, old, "t", Code.NONE),
        (3, old, "u", Code.STALE_MEMBER_EPOCH),
        (4, new + 1, "t", Code.FENCED_MEMBER_EPOCH),
        (5, new, "t", Code.NONE),
        (2, old, "t", Code.STALE_MEMBER_EPOCH),
    ):
        fields = {"member_id": "a", "generation_id": epoch, "to": [(topic, 0)]}
        assert await commit(client, offset, **fields) == [code]
    assert await committed(client) == [5]
