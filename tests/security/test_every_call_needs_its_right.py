"""Each call of both ports: without a login, with every right but a needed one, and with those."""

from __future__ import annotations

import asyncio
import importlib
import pkgutil
from dataclasses import asdict
from typing import NamedTuple

import logd_proto.v1
import pytest
from logd_wire.errors import AuthenticationError, AuthError

from logd.kafka.apis import APIS
from logd.kafka.edge import KafkaEdge, KafkaSession
from logd.kafka.errors import Code
from logd.kafka.schema import SCHEMAS
from logd.metadata import SetUser
from logd.model.access import Permission
from logd.node.logins.origin import Origin
from logd.testing import run
from tests.support.kafka import batch, call_in, fetching, producing
from tests.support.rights import (
    ANN,
    NOBODY,
    PASSWORD,
    ROOT,
    errors_in,
    rpc,
    rule,
    secure,
    services_of,
)

ID = bytes(range(16))
LOGIN, SUPER = "", "a super user"
EVERYTHING = ("ALL topic *", "ALL group *", "ALL transactional_id *", "ALL cluster")


class Row(NamedTuple):
    rights: list
    fields: dict
    #: Errors that the request gets after it has been authorized.
    then: set


def needs(rights, /, *then, **fields):
    return Row(rights.split(", ") if rights else [], fields, set(then))


G, T = {"group_id": "g"}, {"topic_id": ID}
COMMIT = {**G, "member_epoch": -1, "offsets": [T]}
JOIN = {**G, "member_id": "m", "rebalance_timeout_ms": 60_000}
ATTACH = {"attach": {**T, "session": 1, "attempt": 1, "timeout_ms": 9_000}, "sequence": 1}
CONSUMER = "READ group g, READ topic t"
#: `prepare_transaction` leaves this id with the producer id 0 and an open transaction.
X = {"transactional_id": "x"}
WRITES_X, SEES_X = "WRITE transactional_id x", "DESCRIBE transactional_id x"
OF_X = batch(b"v", producer_id=0, producer_epoch=0, base_sequence=0, transactional=True)
#: What follows a space tells several rows of one call apart.
GRPC = {
    "Log/Hello": needs(LOGIN),
    "Log/GetMetadata": needs("DESCRIBE topic t", topics=["t"], allow_auto_create=True),
    "Log/GetMetadata all": needs(LOGIN, all_topics=True),
    "Log/GetMetadata new": needs(
        "DESCRIBE topic u, CREATE topic u", topics=["u"], allow_auto_create=True
    ),
    "Log/Produce": needs(
        "WRITE topic t",
        batches=[{**T, "acks": 1, "leader_epoch": -1, "records": bytes(batch(b"v"))}],
    ),
    "Log/Append": needs("WRITE topic t", topic="t", records=[{}]),
    "Log/Fetch": needs("READ topic t", add=[{**T, "leader_epoch": -1}], credit_bytes=999),
    "Log/Read": needs("READ topic t", topic="t"),
    "Log/ListOffsets": needs("DESCRIBE topic t", queries=[{"topic": "t", "latest": True}]),
    "Log/InitProducerId": needs("WRITE topic *"),
    "Admin/CreateTopic": needs("CREATE topic u", name="u"),
    "Admin/DeleteTopic": needs("DELETE topic t", name="t"),
    "Admin/TrimTopic": needs("DELETE topic t", name="t", partitions=[{}]),
    "Admin/EraseKeys": needs("DELETE topic t", name="t", keys=[b"k"]),
    "Admin/ListErasures": needs("DESCRIBE topic t", name="t"),
    "Admin/AlterTopic": needs("ALTER topic t", name="t"),
    "Admin/AlterTopic settings": needs("ALTER_CONFIGS topic t", name="t", delete_config=["flush"]),
    "Admin/AlterTopic both": needs(
        "ALTER topic t, ALTER_CONFIGS topic t",
        name="t",
        partitions=2,
        set_config={"flush": "batch"},
    ),
    "Admin/DescribeTopics": needs("DESCRIBE topic t", names=["t"]),
    "Admin/RepairPartition": needs("ALTER topic t", name="t"),
    "Admin/VerifyTier": needs("ALTER topic t", "INVALID_REQUEST", name="t"),
    "Admin/ClaimTier": needs("ALTER cluster", "INVALID_CONFIG"),
    "Admin/ListTier": needs("DESCRIBE cluster", "INVALID_CONFIG"),
    "Admin/AttachTier": needs("ALTER cluster, CREATE topic n", "INVALID_REQUEST", name="n"),
    "Admin/CompactTopic": needs("ALTER topic t", "INVALID_REQUEST", name="t"),
    "Admin/PreviewTopicChange": needs(
        "ALTER_CONFIGS topic t", name="t", partitions=[0], set_config={"retention.ms": "1"}
    ),
    "Admin/PreviewPolicyChange": needs(
        "ALTER cluster", policy={"vhost": "/", "name": "p"}, deletes=True
    ),
    "Admin/TransferLeader": needs("ALTER cluster", name="t", node_id=1),
    "Admin/ReassignPartitions": needs("ALTER cluster", partitions=[{"name": "t", "replicas": [1]}]),
    "Admin/AddNode": needs("ALTER cluster", "INVALID_REQUEST", node_id=7),
    "Admin/RemoveNode": needs("ALTER cluster", "INVALID_REQUEST", node_id=1),
    "Admin/ReplaceNode": needs("ALTER cluster", "INVALID_REQUEST", node_id=1),
    "Admin/RaiseLevel": needs("ALTER cluster", level=9),
    "Admin/SetPolicy": needs(
        "ALTER cluster",
        policy={"vhost": "/", "name": "p", "definition_json": '{"expires": 1}', "apply_to": "all"},
    ),
    "Admin/DeletePolicy": needs("ALTER cluster", vhost="/", name="p"),
    "Admin/ListPolicies": needs("DESCRIBE cluster"),
    "Admin/AlterQuotas": needs("ALTER_CONFIGS cluster", scope={"topic": "x"}, limits={"stored": 1}),
    "Admin/ListQuotas": needs("DESCRIBE_CONFIGS cluster"),
    "Admin/ListExchanges": needs(LOGIN),
    "Admin/ClearMemoryQueue": needs("READ topic m", "UNKNOWN_TOPIC", name="m"),
    "Admin/ClearMemoryQueue delete": needs(
        "DELETE topic m", "UNKNOWN_TOPIC", name="m", delete_queue=True
    ),
    "Admin/DeleteExchange": needs("DELETE topic e", name="e"),
    "Admin/ListMemoryQueues": needs(LOGIN),
    "Admin/DescribeExchange": needs("DESCRIBE topic amq.topic", name="amq.topic"),
    "Admin/Declare": needs("CREATE topic q", queue={"name": "q"}),
    "Admin/Declare exchange": needs("CREATE topic e", exchange={"name": "e", "type": "topic"}),
    "Admin/Declare binding": needs(
        "READ topic amq.topic, WRITE topic amq.direct",
        binding={"source": "amq.topic", "destination": "amq.direct", "to_exchange": True},
    ),
    "Admin/RouteMessage": needs("DESCRIBE topic amq.topic", exchange="amq.topic"),
    "Admin/PublishMessage": needs("WRITE topic amq.topic", exchange="amq.topic"),
    "Admin/PublishMessage default": needs("WRITE topic nowhere", routing_key="nowhere"),
    "Admin/AskRegistry": needs(LOGIN, method="GET", target="/schemas/types"),
    "Admin/DescribeCluster": needs("DESCRIBE cluster"),
    "Admin/DescribeQuorum": needs("DESCRIBE cluster"),
    "Admin/DescribeConfig": needs("DESCRIBE_CONFIGS cluster"),
    "Admin/ListClients": needs("DESCRIBE cluster"),
    "Admin/ReadRaftLog": needs(SUPER),
    "Group/FindCoordinator": needs("DESCRIBE group g", **G),
    "Group/Heartbeat": needs(CONSUMER, **JOIN, subscription={"topics": ["t"]}),
    "Group/CommitOffsets": needs(CONSUMER, **COMMIT),
    "Group/FetchOffsets": needs("DESCRIBE group g", **G, member_epoch=-1),
    "Group/ListGroups": needs(LOGIN),
    "Group/DescribeGroup": needs("DESCRIBE group g", **G),
    "Group/GroupLag": needs("DESCRIBE group g", "AUTHORIZATION_FAILED", **G),
    "Group/DeleteOffsets": needs(
        "DELETE group g, READ topic t", **G, topics=[{**T, "partitions": [0]}]
    ),
    "Group/DescribeGroupConfig": needs("DESCRIBE_CONFIGS group g", **G),
    "Group/AlterGroupConfig": needs("ALTER_CONFIGS group g", **G),
    "Group/DeleteGroup": needs("DELETE group g", **G),
    "Log/Produce transaction": needs(
        f"{WRITES_X}, WRITE topic t",
        **X,
        batches=[{**T, "acks": -1, "leader_epoch": -1, "records": bytes(OF_X)}],
    ),
    "Group/CommitOffsets transaction": needs(f"{WRITES_X}, {CONSUMER}", **COMMIT, **X, producer={}),
    "Transaction/FindTransactionCoordinator": needs(SEES_X, **X),
    "Transaction/InitTransactions": needs(WRITES_X, **X, timeout_ms=9_000),
    "Transaction/EndTransaction": needs(WRITES_X, **X, producer={}),
    "Transaction/ListTransactions": needs(LOGIN),
    "Transaction/DescribeTransaction": needs(SEES_X, **X),
    "Transaction/ForgetTransactionalIds": needs("ALTER cluster", prefix="z", idle_ms=1_000),
    "Transaction/AbortTransaction": needs(WRITES_X, **X),
    "Queue/Work": needs("READ topic t", **ATTACH),
    "Queue/WorkMany": needs("READ topic t", frames=[{"lane": 1, "frame": ATTACH}]),
    "Queue/Describe": needs("DESCRIBE topic t", queue="t"),
    "Queue/Describe workers": needs("READ topic t", queue="t", workers=True),
    "Queue/Events": needs("READ topic t", queue="t"),
    "Queue/Jobs": needs("READ topic t", queue="t", state="waiting"),
    "Queue/Jobs one": needs("READ topic t", queue="t", history=True),
    "Queue/Renew": needs("READ topic t", queue="t", session=1, attempt=1),
    "Queue/Await": needs("READ topic t", queue="t", offsets=[0]),
    "Queue/Change retry": needs("WRITE topic t", queue="t", action="retry", offsets=[0]),
    "Queue/Change discard": needs("DELETE topic t", queue="t", action="discard", offsets=[0]),
    "Queue/Change discard_failed": needs("DELETE topic t", queue="t", action="discard_failed"),
    "Queue/Change purge_key": needs("DELETE topic t", queue="t", action="purge_key", key=b"k"),
    "Queue/Change purge": needs("DELETE topic t", queue="t", action="purge", states=["waiting"]),
    "Queue/Change pause": needs("ALTER topic t", queue="t", action="pause"),
    "Queue/Change resume": needs("ALTER topic t", queue="t", action="resume"),
    "Queue/Change prepare": needs("WRITE topic t", queue="t", action="prepare"),
    "Queue/Change prepare_work": needs("READ topic t", queue="t", action="prepare_work"),
    "Queue/Change announce": needs("WRITE topic t", queue="t", action="announce", event=b"{}"),
    "Queue/Change measure": needs("READ topic t", queue="t", action="measure", minutes=1),
    "Queue/Change release": needs("WRITE topic t", queue="t", action="release", name=b"d"),
    "Queue/Jobs holder": needs("READ topic t", queue="t", state="holder", id=b"d"),
    "Queue/Change cancel": needs("DELETE topic t", queue="t", action="cancel", offsets=[0]),
    "Queue/Change detach": needs("READ topic t", queue="t", action="detach"),
    "Queue/Change reschedule": needs("WRITE topic t", queue="t", action="reschedule", priority=0),
    "Queue/Change report": needs(
        "READ topic t", queue="t", action="report", report={"value": b"1"}
    ),
    "Queue/Change throttle": needs("READ topic t", queue="t", action="throttle", delay_ms=1),
    "Queue/Change unschedule": needs("WRITE topic t", queue="t", action="unschedule", name=b"s"),
    "Queue/Jobs children": needs("READ topic t", queue="t", state="children"),
    "Queue/Jobs schedule": needs("READ topic t", queue="t", state="scheduled", id=b"s"),
    "Access/WhoAmI": needs(LOGIN),
    "Access/ListUsers": needs("DESCRIBE cluster"),
    "Access/SetUser": needs("ALTER cluster", name="bob", credentials=[asdict(PASSWORD[0])]),
    "Access/SetUser super": needs(SUPER, name="bob", super_user=True),
    "Access/RemoveUser": needs("ALTER cluster", name="bob"),
    "Access/ListUsers hashes": needs(SUPER, password_hashes=True),
    "Access/DefineUser": needs("ALTER cluster", name="bob", permissions=[{"vhost": "shop"}]),
    "Access/ListVhosts": needs("DESCRIBE cluster"),
    "Access/SetVhost": needs("ALTER cluster", vhost={"name": "shop"}),
    "Access/ListAcls": needs("DESCRIBE cluster"),
    "Access/ChangeAcls": needs("ALTER cluster", added=[asdict(rule("READ topic x"))]),
    "Access/CheckAccess": needs(
        "DESCRIBE cluster", principal="User:bob", operation="ALTER", resource="CLUSTER"
    ),
    "Access/SetMode": needs(SUPER, mode="open"),
    "Access/DescribeSecurity": needs("DESCRIBE cluster"),
    "Access/ListDenials": needs("DESCRIBE cluster"),
    "Backup/ReadMetadata": needs(SUPER),
    "Backup/SetOriginals": needs(SUPER),
    "Backup/ReadLog": needs(SUPER, **T, bytes_max=1),
    "Backup/RestoreMetadata": needs(
        SUPER, "TOPIC_ALREADY_EXISTS", backup_id=ID, source_id=ID, request_id=ID, step="begin"
    ),
    "Backup/RestoreTopic": needs(SUPER, "INVALID_REQUEST", **T, name="u"),
    "Backup/RestoreOffsets": needs(SUPER, "INVALID_REQUEST", **T, group_id="g", offsets=[{}]),
    "Backup/CreateMirror": needs(SUPER, topic_id=b"m" * 16, name="u", source="c/t"),
    "Backup/AlterMirror": needs(SUPER, "INVALID_REQUEST", **T),
    "Backup/LeaseMirrors": needs(SUPER),
    "Backup/RestoreLog": needs(SUPER, "INVALID_REQUEST", **T),
}

PARTITION = [{"name": "t", "partitions": [{}]}]
SETTINGS = [{"resource_type": 2, "resource_name": "t"}]
FLUSH = [{**SETTINGS[0], "configs": [{"name": "flush", "value": "batch"}]}]
SHARE = {**G, "member_id": "m"}
ACL = {"operation": 3, "permission_type": 3}
FILTER = {**ACL, "resource_type_filter": 2}
KAFKA = {
    "Metadata": needs("DESCRIBE topic t", topics=[{"name": "t"}]),
    "DescribeTopicPartitions": needs("DESCRIBE topic t", topics=[{"name": "t"}]),
    "DescribeCluster": needs(LOGIN),
    "DescribeQuorum": needs(
        "DESCRIBE cluster", topics=[{"topic_name": "__cluster_metadata", "partitions": [{}]}]
    ),
    "Produce": needs("WRITE topic t", **producing("t", batch(b"v"))),
    "InitProducerId": needs("WRITE topic *"),
    "Fetch": needs("READ topic t", **fetching(ID, 0)),
    "ListOffsets": needs("DESCRIBE topic t", topics=PARTITION),
    "OffsetForLeaderEpoch": needs("DESCRIBE topic t", topics=[{"topic": "t", "partitions": [{}]}]),
    "DeleteRecords": needs("DELETE topic t", topics=PARTITION),
    "CreateTopics": needs(
        "CREATE topic u", topics=[{"name": "u", "num_partitions": 1, "replication_factor": 1}]
    ),
    "DeleteTopics": needs("DELETE topic t", topics=[{"name": "t"}]),
    "DeleteTopics id": needs("DELETE topic t", topics=[T]),
    "CreatePartitions": needs("ALTER topic t", topics=[{"name": "t", "count": 2}]),
    "DescribeConfigs": needs("DESCRIBE_CONFIGS topic t", resources=SETTINGS),
    "DescribeConfigs node": needs(
        "DESCRIBE_CONFIGS cluster", resources=[{"resource_type": 4, "resource_name": "1"}]
    ),
    "AlterConfigs": needs("ALTER_CONFIGS topic t", resources=FLUSH),
    "IncrementalAlterConfigs": needs("ALTER_CONFIGS topic t", resources=FLUSH),
    "DescribeLogDirs": needs("DESCRIBE cluster", topics=None),
    "ListPartitionReassignments": needs("DESCRIBE cluster"),
    "AlterPartitionReassignments": needs(
        "ALTER cluster", topics=[{"name": "t", "partitions": [{"replicas": [1]}]}]
    ),
    "ElectLeaders": needs("ALTER cluster", topic_partitions=None),
    "FindCoordinator": needs("DESCRIBE group g", coordinator_keys=["g"]),
    "JoinGroup": needs("READ group g", "INCONSISTENT_GROUP_PROTOCOL", **JOIN),
    "SyncGroup": needs("READ group g", "UNKNOWN_MEMBER_ID", **G, member_id="m"),
    "Heartbeat": needs("READ group g", "UNKNOWN_MEMBER_ID", **G, member_id="m"),
    "LeaveGroup": needs("READ group g", "UNKNOWN_MEMBER_ID", **G, members=[{"member_id": "m"}]),
    "ConsumerGroupHeartbeat": needs(CONSUMER, **JOIN, subscribed_topic_names=["t"]),
    "ConsumerGroupDescribe": needs("DESCRIBE group g", "GROUP_ID_NOT_FOUND", group_ids=["g"]),
    "ShareGroupHeartbeat": needs(
        CONSUMER, "GROUP_ID_NOT_FOUND", **SHARE, subscribed_topic_names=["t"]
    ),
    "ShareGroupDescribe": needs("DESCRIBE group g", "GROUP_ID_NOT_FOUND", group_ids=["g"]),
    "ShareFetch": needs(
        CONSUMER, **SHARE, max_records=1, topics=[{"topic_id": ID, "partitions": [{}]}]
    ),
    "ShareAcknowledge": needs(
        "READ group g", "SHARE_SESSION_NOT_FOUND", **SHARE, share_session_epoch=1
    ),
    "DescribeShareGroupOffsets": needs(
        "DESCRIBE group g, DESCRIBE topic t",
        groups=[{**G, "topics": [{"topic_name": "t", "partitions": [0]}]}],
    ),
    "AlterShareGroupOffsets": needs(
        "READ group s, READ topic t", group_id="s", topics=[{"topic_name": "t", "partitions": [{}]}]
    ),
    "DeleteShareGroupOffsets": needs(
        "DELETE group g", "GROUP_ID_NOT_FOUND", **G, topics=[{"topic_name": "t"}]
    ),
    "OffsetCommit": needs(CONSUMER, **G, topics=PARTITION),
    "OffsetFetch": needs(
        "DESCRIBE group g, DESCRIBE topic t",
        groups=[{**G, "topics": [{"name": "t", "partition_indexes": [0]}]}],
    ),
    "OffsetDelete": needs("DELETE group g, READ topic t", **G, topics=PARTITION),
    "ListGroups": needs(LOGIN),
    "DescribeGroups": needs("DESCRIBE group g", groups=["g"]),
    "DeleteGroups": needs("DELETE group g", groups_names=["g"]),
    "FindCoordinator transaction": needs(SEES_X, key_type=1, coordinator_keys=["x"]),
    "InitProducerId transaction": needs(WRITES_X, **X, transaction_timeout_ms=9_000),
    "Produce transaction": needs(f"{WRITES_X}, WRITE topic t", **X, **producing("t", OF_X)),
    "AddPartitionsToTxn": needs(
        f"{WRITES_X}, WRITE topic t",
        v3and_below_transactional_id="x",
        v3and_below_topics=[{"name": "t", "partitions": [0]}],
    ),
    "AddOffsetsToTxn": needs(f"{WRITES_X}, READ group g", **X, **G),
    "TxnOffsetCommit": needs(f"{WRITES_X}, {CONSUMER}", **X, **G, topics=PARTITION),
    "EndTxn": needs(WRITES_X, **X),
    "ListTransactions": needs(LOGIN),
    "DescribeTransactions": needs(SEES_X, transactional_ids=["x"]),
    "DescribeProducers": needs("READ topic t", topics=[{"name": "t", "partition_indexes": [0]}]),
    "DescribeAcls": needs("DESCRIBE cluster", **FILTER),
    "CreateAcls": needs(
        "ALTER cluster",
        creations=[
            {**ACL, "resource_type": 2, "resource_name": "x", "principal": "User:bob", "host": "*"}
        ],
    ),
    "DeleteAcls": needs("ALTER cluster", filters=[FILTER]),
    "DescribeClientQuotas": needs("DESCRIBE_CONFIGS cluster"),
    "AlterClientQuotas": needs(
        "ALTER_CONFIGS cluster",
        entries=[
            {
                "entity": [{"entity_type": "user", "entity_name": "x"}],
                "ops": [{"key": "producer_byte_rate", "value": 1.0}],
            }
        ],
    ),
    "DescribeUserScramCredentials": needs("DESCRIBE cluster", users=None),
    "AlterUserScramCredentials": needs(
        "ALTER cluster", deletions=[{"name": "bob", "mechanism": 1}]
    ),
}
BEFORE_THE_LOGIN = {"ApiVersions", "SaslHandshake", "SaslAuthenticate"}


def test_every_call_has_a_row():
    modules = pkgutil.iter_modules(logd_proto.v1.__path__, "logd_proto.v1.")
    declared = {
        f"{service.name}/{method.name}"
        for module in modules
        for service in importlib.import_module(module.name).DESCRIPTOR.services_by_name.values()
        for method in service.methods
        # It has its own listener, which requires a node's certificate.
        if service.name != "Peer"
    }
    assert {name.split()[0] for name in GRPC} == declared
    assert {name.split()[0] for name in KAFKA} == APIS.keys() - BEFORE_THE_LOGIN


async def kafka(cluster, caller, api, /, **fields):
    edge, schema = KafkaEdge(services_of(cluster), cluster.clock, {1: "k:1"}), SCHEMAS[api]
    session = KafkaSession(edge, Origin(caller.peer))
    session.caller = caller
    session.draw_number()
    return await call_in(session, api, schema.versions[-1], **fields)


def codes_in(value):
    if isinstance(value, dict):
        code = value.get("error_code") or value.get("partition_error_code", 0)
        return {Code(code).name, *codes_in(list(value.values()))} - {"NONE"}
    return set().union(*map(codes_in, value)) if isinstance(value, list) else set()


async def prepare(cluster, config=None):
    services = services_of(cluster)
    await rpc(cluster, ROOT, "Admin/CreateTopic", name="t", partitions=1, config=config, **T)
    await services.security.set_user(ROOT, SetUser("bob", PASSWORD))
    await secure(cluster, *(rule(each, "*") for each in EVERYTHING))
    await rpc(cluster, ROOT, "Log/Append", topic="t", records=[{}])


async def prepare_group(cluster):
    await services_of(cluster).groups.find(ROOT, "g")
    await services_of(cluster).groups.wait_loaded("g")
    assert not errors_in(await rpc(cluster, ROOT, "Group/CommitOffsets", **COMMIT))


async def prepare_transaction(cluster):
    transactions = services_of(cluster).transactions
    await transactions.find(ROOT, "x")
    producer = (await transactions.initialize(ROOT, "x", 60_000, None)).producer
    assert await transactions.add_partitions(ROOT, "x", producer, [("t", 0)]) == [None]


@pytest.mark.parametrize("name", [*GRPC, *KAFKA])
@pytest.mark.essential
def test_a_call_needs_its_rights_and_no_others(name):
    row, method = (GRPC | KAFKA)[name], name.split()[0]

    async def errors(cluster, caller):
        if name in GRPC:
            return errors_in(await rpc(cluster, caller, method, **row.fields))
        try:
            return codes_in(await kafka(cluster, caller, method, **row.fields))
        except AuthenticationError:
            return {"UNAUTHENTICATED"}

    async def refusal(cluster, caller):
        broker = cluster.process.node.broker
        before = broker.image
        [code] = await errors(cluster, caller)
        assert broker.image is before
        assert (await broker.list_offset(ID, 0, "latest"))[0] == 1
        return code

    async def scenario(cluster):
        await prepare(cluster, {"queue": "true"} if name.startswith("Queue/") else None)
        if "group" in str(row.rights):
            await prepare_group(cluster)
        if "transactional_id" in str(row.rights):
            await prepare_transaction(cluster)
        code = await refusal(cluster, NOBODY)
        assert code == "UNAUTHENTICATED" or code.endswith("_AUTHORIZATION_FAILED")
        for right in row.rights:
            lacking = ["IDEMPOTENT_WRITE cluster", *[right] * (right != SUPER)]
            await secure(cluster, *EVERYTHING, *(rule(x, "ann", Permission.DENY) for x in lacking))
            resource = "cluster" if name == "InitProducerId" else right.split()[1]
            prefix = f"{resource.upper()}_" if name in KAFKA else ""
            assert await refusal(cluster, ANN) == f"{prefix}AUTHORIZATION_FAILED", right
        await secure(cluster, *(right for right in row.rights if right != SUPER))
        ann = SetUser("ann", certificate=True, super_user=SUPER in row.rights)
        await services_of(cluster).security.set_user(ROOT, ann)
        assert await errors(cluster, ANN) == row.then

    run(scenario, config={"auto.create.topics.enable": "true"})


def test_a_forbidden_topic_looks_like_a_missing_one():
    rows = {name: row for name, row in (GRPC | KAFKA).items() if "topic t" in str(row.rights)}
    rows |= {name: GRPC[name] for name in ("Log/GetMetadata all", "Group/FetchOffsets")}
    rows["Log/GetMetadata id"] = needs(LOGIN, topic_ids=[ID])
    rows["Admin/DescribeTopics all"] = needs(LOGIN, include_internal=True)

    async def answers(cluster):
        found = {}
        for name, row in rows.items():
            call = rpc if "/" in name else kafka
            found[name] = await call(cluster, ANN, name.split()[0], **row.fields)
            if "GetMetadata" in name:
                found[name].metadata_index = 0
        return found

    async def scenario(cluster):
        await prepare(cluster)
        await prepare_group(cluster)
        await prepare_transaction(cluster)
        # The member keeps the group alive without the offsets.
        await rpc(cluster, ROOT, "Group/Heartbeat", **JOIN, subscription={"topics": ["t"]})
        await secure(cluster, "ALL group g", "ALL transactional_id x")
        forbidden = await answers(cluster)
        # A lag says that it is not complete, and nothing about what it leaves out.
        (lag,) = (await rpc(cluster, ANN, "Group/GroupLag", **G)).partitions
        assert (lag.topic_id, lag.topic, lag.member_id) == (b"", "", "")
        assert {lag.partition, lag.offset, lag.high_watermark, lag.records, lag.lag_ms} == {-1}
        await services_of(cluster).topics.delete(ROOT, "t")
        assert await answers(cluster) == forbidden

    run(scenario)


def test_lists_of_transactions_omit_what_the_caller_may_not_describe():
    async def scenario(cluster):
        await prepare(cluster)
        await prepare_transaction(cluster)
        for rights, count in ((["ALL cluster"], 0), ([SEES_X], 1)):
            await secure(cluster, *rights)
            assert (
                len((await kafka(cluster, ANN, "ListTransactions"))["transaction_states"]) == count
            )
        told = await kafka(cluster, ANN, "DescribeTransactions", transactional_ids=["x"])
        assert not told["transaction_states"][0]["topics"]

    run(scenario)


def test_a_revoked_right_ends_a_work_stream_and_withholds_an_awaited_result():
    async def scenario(cluster):
        await prepare(cluster, {"queue": "true"})
        await secure(cluster, "READ topic t")
        messages = cluster.app(principal=ANN.principal, session_timeout_ms=3_000).queue("t").take()
        await anext(messages)
        awaiting = asyncio.create_task(
            rpc(cluster, ANN, "Queue/Await", queue="t", offsets=[0], max_wait_ms=30_000)
        )
        await secure(cluster, "DESCRIBE topic t")
        with pytest.raises(AuthError):
            await asyncio.wait_for(anext(messages), 0.5)
        async for message in cluster.app(principal=ROOT.principal).queue("t").take(timeout=6):
            message.ack("secret")
        assert awaiting.done()
        assert errors_in(await awaiting) == {"AUTHORIZATION_FAILED"}

    run(scenario)


@pytest.mark.parametrize("is_asked_before", [False, True])
def test_a_question_on_a_produce_stream_needs_the_right_to_read(is_asked_before):
    async def scenario(cluster):
        await prepare(cluster, {"queue": "true"})
        await secure(cluster, "WRITE topic t", "READ topic t")
        added = await cluster.app(principal=ANN.principal).queue("t").add("job")
        if is_asked_before:
            awaiting = asyncio.create_task(added.result())
            await asyncio.wait([awaiting], timeout=0.5)
        await secure(cluster, "WRITE topic t")
        if not is_asked_before:
            awaiting = asyncio.create_task(added.result())
        async for message in cluster.app(principal=ROOT.principal).queue("t").take(timeout=0.5):
            message.ack("secret")
        with pytest.raises(AuthError):
            await awaiting

    run(scenario)


def test_a_revoked_right_withholds_the_events_that_a_call_waits_for():
    async def scenario(cluster):
        await prepare(cluster, {"queue": "true"})
        await secure(cluster, "READ topic t")
        waiting = asyncio.create_task(
            rpc(cluster, ANN, "Queue/Events", queue="t", since_ms=-1, max_wait_ms=30_000)
        )
        await asyncio.wait([waiting], timeout=1)
        await secure(cluster, "DESCRIBE topic t")
        assert not waiting.done()
        await cluster.admin(principal=ROOT.principal).queue("t").pause()
        assert errors_in(await waiting) == {"AUTHORIZATION_FAILED"}

    run(scenario)


def test_kafka_clients_learn_their_authorized_operations():
    async def scenario(cluster):
        await prepare(cluster)
        await prepare_group(cluster)
        await secure(cluster, "WRITE topic t", "READ group g")
        read, write, describe, idempotent_write = (1 << code for code in (3, 4, 8, 12))
        told = await kafka(
            cluster, ANN, "Metadata", topics=None, include_topic_authorized_operations=True
        )
        assert [each["topic_authorized_operations"] for each in told["topics"]] == [
            write | describe
        ]
        told = await kafka(
            cluster, ANN, "DescribeGroups", groups=["g"], include_authorized_operations=True
        )
        assert told["groups"][0]["authorized_operations"] == read | describe
        told = await kafka(
            cluster, ANN, "DescribeCluster", include_cluster_authorized_operations=True
        )
        assert told["cluster_authorized_operations"] == idempotent_write

    run(scenario)


def test_an_ignored_setting_needs_no_other_right_than_a_kept_one():
    async def scenario(cluster):
        await prepare(cluster)
        ignored = [FLUSH[0] | {"configs": [{"name": "preallocate", "value": "true"}]}]
        for right, codes in (("ALTER_CONFIGS", set()), ("READ", {"TOPIC_AUTHORIZATION_FAILED"})):
            await secure(cluster, f"{right} topic t")
            told = await kafka(cluster, ANN, "IncrementalAlterConfigs", resources=ignored)
            assert codes_in(told) == codes

    run(scenario)


def test_a_throttle_rate_needs_the_right_to_configure_the_cluster():
    async def scenario(cluster):
        await prepare(cluster)
        rate = {"name": "leader.replication.throttled.rate", "value": "1"}
        asked = [{"resource_type": 4, "resource_name": "1", "configs": [rate]}]
        for right, codes in (("ALTER_CONFIGS", set()), ("ALTER", {"CLUSTER_AUTHORIZATION_FAILED"})):
            await secure(cluster, f"{right} cluster")
            for api in ("AlterConfigs", "IncrementalAlterConfigs"):
                assert codes_in(await kafka(cluster, ANN, api, resources=asked)) == codes

    run(scenario)
