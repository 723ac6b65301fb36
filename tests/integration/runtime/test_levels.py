"""The cluster's level on whole nodes; `tests/acceptance/test_upgrade.py` has an older release."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest
from logd_proto.v1 import peer_pb2, record_pb2
from logd_wire.errors import ErrorCode, InvalidConfigError, LogdError

from logd.metadata import AlterTopic, RaiseLevel
from logd.metadata.records import TopicConfigured
from logd.metadata.replay import _Draft
from logd.model import topic_config
from logd.model.levels import METADATA_VERSION
from logd.node.node import remedy_for
from logd.testing import MemoryCluster, run
from tests.support.cluster_metadata import broker, formed, same_image
from tests.support.loops import until


async def versions(cluster: MemoryCluster) -> tuple[int | None, list[int | None]]:
    found = await cluster.admin().describe_cluster()
    return found.level, [member.metadata_version for member in found.members]


@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.founded_at(6)
def test_the_level_rises_on_request_and_survives_a_restart(nodes: int) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await formed(cluster, *cluster.processes)
        assert await versions(cluster) == (6, [METADATA_VERSION] * nodes)
        assert await cluster.admin(node=nodes).raise_level(7) == 7
        await cluster.restart()
        assert broker(cluster, 1).image.level == 7

    run(scenario, nodes=nodes)


@pytest.mark.founded_at(6)
def test_a_record_type_only_has_to_declare_its_version(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(TopicConfigured, "version", 7)
    command = AlterTopic("t", {"retention.ms": "60000"})

    async def scenario(cluster: MemoryCluster) -> None:
        await formed(cluster, 1, 2, 3)
        with monkeypatch.context() as older:
            for module in ("membership", "session_keeper"):
                older.setattr(f"logd.runtime.cluster.{module}.METADATA_VERSION", 0)
            await cluster.restart(3)
            await cluster.create_topic("t")
            with pytest.raises(LogdError, match="at 6: node 3 reads metadata versions up to 6"):
                await broker(cluster, 2).submit(command)
        await cluster.restart(3)
        start = broker(cluster, 1).quorum.end_index
        await broker(cluster, 2).submit(command)
        await until(same_image(cluster, 1, 2, 3))
        assert broker(cluster, 3).image.level == 7
        stored = await broker(cluster, 1).read_raft_log(start, entries_max=99, bytes_max=2**20)
        written = [
            map(record_pb2.MetadataRecord.FromString, each.entry.payloads) for each in stored
        ]
        assert [("level_raised", 7), ("topic_configured", 7)] in [
            [(each.WhichOneof("kind"), each.version) for each in entry] for entry in written
        ]

    run(scenario, nodes=3)


@pytest.mark.founded_at(6)
def test_a_killed_node_does_not_count_while_its_session_lasts() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        assert await formed(cluster, 1, 2, 3) == 1
        await cluster.crash(3)
        assert broker(cluster, 1).image.nodes_in_service == {1, 2, 3}
        with pytest.raises(LogdError, match="node 3 is out of service"):
            await broker(cluster, 1).submit(RaiseLevel(7))

    run(scenario, nodes=3)


@pytest.mark.founded_at(6)
def test_heartbeats_restore_versions_that_were_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("logd.runtime.cluster.membership.METADATA_VERSION", 0)

    async def scenario(cluster: MemoryCluster) -> None:
        def registered() -> set[tuple[int, int]]:
            return {
                (each.node_epoch, each.reads) for each in broker(cluster, 2).image.nodes.values()
            }

        await until(lambda: registered() == {(epoch, METADATA_VERSION) for epoch in (1, 2, 3)})
        assert await cluster.admin().raise_level(7) == 7

    run(scenario, nodes=3)


def test_a_controller_without_the_command_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        assert await formed(cluster, 1, 2, 3) == 1
        # To an older release, a later kind of command is a message without a kind.
        monkeypatch.setattr(
            "logd.rpc.peers.cluster_codec.encode_command", lambda _: peer_pb2.Command()
        )
        with pytest.raises(LogdError, match="the controller, node 1, runs an older release"):
            await broker(cluster, 2).submit(RaiseLevel(7))
        monkeypatch.undo()

    run(scenario, nodes=3)


@pytest.mark.founded_at(6)
def test_heartbeats_restore_kafka_addresses_on_every_node(monkeypatch):
    register = _Draft._register

    async def scenario(cluster):
        def addresses():
            images = (broker(cluster, number).image for number in cluster.processes)
            return {each.kafka_address for image in images for each in image.nodes.values()}

        assert await formed(cluster, 1, 2, 3) == 1
        assert addresses() == {"kafka:9092"}
        # Node 3 loses all addresses, as from an old snapshot, and the controller loses that of 3.
        monkeypatch.setattr(
            _Draft,
            "_register",
            lambda draft, node: register(draft, replace(node, kafka_address="")),
        )
        await cluster.restart(3)
        assert "" in addresses()
        await until(lambda: addresses() == {"kafka:9092"})
        end = broker(cluster, 1).quorum.end_index
        await asyncio.sleep(3)
        assert (broker(cluster, 1).quorum.end_index, broker(cluster, 1).image.level) == (end, 6)

    run(scenario, nodes=3, config={"listeners.kafka": "kafka:9092", "security.insecure": "true"})


@pytest.mark.parametrize(
    ("failure", "remedy"),
    [
        (OSError(5, "Input/output error"), "check the disk"),
        (InvalidConfigError("unknown topic setting 'trial.ms'"), "upgrade logd"),
        (LogdError("a record has version 99", code=ErrorCode.UNSUPPORTED_VERSION), "upgrade logd"),
        (KeyError("a bug"), "traceback"),
    ],
)
def test_only_a_storage_error_blames_the_disk(failure: Exception, remedy: str) -> None:
    assert remedy in remedy_for(failure)
    assert ("disk" in remedy_for(failure)) == isinstance(failure, OSError)


def test_a_controller_that_lacks_a_setting_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await formed(cluster, 1, 2, 3)
        await cluster.create_topic("t")
        leader = broker(cluster, 1).quorum.leader_id
        monkeypatch.delitem(topic_config._BY_NAME, "preallocate")
        with pytest.raises(LogdError, match=f"node {leader}, runs an older .* have preallocate"):
            await broker(cluster, leader % 3 + 1).submit(AlterTopic("t", {"preallocate": "true"}))

    run(scenario, nodes=3)


@pytest.mark.founded_at(6)
def test_the_controller_logs_a_rise_that_nobody_asked_for(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await cluster.create_topic("jobs", config={"queue": "true"})
        await cluster.create_topic("more", config={"queue": "true"})

    with caplog.at_level("INFO", "logd.metadata"):
        run(scenario)
    [line] = [each for each in caplog.messages if "level is raised" in each]
    assert "to 10 from 6" in line and line.endswith("(CreateTopic)")
