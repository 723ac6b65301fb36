"""The cluster's level on whole nodes; `tests/acceptance/test_upgrade.py` has older releases."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest
from logd_proto.v1 import peer_pb2
from logd_wire.errors import ErrorCode, InvalidConfigError, LogdError

from logd.metadata import AlterTopic, RaiseLevel, levels
from logd.metadata.records import TopicConfigured
from logd.model.ids import TopicPartitionId
from logd.model.levels import FLOOR_LEVEL, METADATA_VERSION
from logd.node.node import remedy_for
from logd.runtime.cluster.peer_service import PeerService
from logd.runtime.queues.coordinator import QueueCoordinator
from logd.runtime.writer.disk_operations import reply_to
from logd.testing import MemoryCluster, run
from logd.testing.process import ProcessDiedError
from tests.support.cluster_metadata import broker, formed, same_image
from tests.support.flows import Queues, batch_of, record, schedule
from tests.support.levels import NEXT, as_next_release, at_level
from tests.support.loops import until


async def versions(cluster: MemoryCluster) -> tuple[int | None, list[int | None]]:
    found = await cluster.admin().describe_cluster()
    return found.level, [member.metadata_version for member in found.members]


async def restart_each(cluster: MemoryCluster) -> None:
    for node in cluster.processes:
        await cluster.restart(node)
    await formed(cluster, *cluster.processes)
    await until(same_image(cluster, *cluster.processes))


@pytest.mark.parametrize("nodes", [1, 3])
def test_above_the_floor_the_level_rises_only_on_request(nodes, monkeypatch) -> None:
    command = AlterTopic("t", {"retention.ms": "60000"})

    async def scenario(cluster: MemoryCluster) -> None:
        await formed(cluster, *cluster.processes)
        await cluster.create_topic("t")
        as_next_release(monkeypatch)
        monkeypatch.setattr(TopicConfigured, "version", NEXT)
        await restart_each(cluster)
        with pytest.raises(LogdError, match=f"logd cluster level --raise-to {NEXT}"):
            await broker(cluster, nodes).submit(command)
        assert await versions(cluster) == (METADATA_VERSION, [NEXT] * nodes)
        assert await cluster.admin(node=nodes).raise_level(NEXT) == NEXT
        await broker(cluster, nodes).submit(command)
        await cluster.restart()
        assert broker(cluster, 1).image.level == NEXT

    run(scenario, nodes=nodes)


def test_a_killed_node_does_not_count_while_its_session_lasts(monkeypatch) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        as_next_release(monkeypatch)
        await restart_each(cluster)
        controller = await formed(cluster, 1, 2, 3)
        await cluster.crash(killed := controller % 3 + 1)
        assert broker(cluster, controller).image.nodes_in_service == {1, 2, 3}
        with pytest.raises(LogdError, match=f"node {killed} is out of service"):
            await broker(cluster, controller).submit(RaiseLevel(NEXT))

    run(scenario, nodes=3)


@pytest.mark.parametrize("started", [(1, 2, 3), (2, 3)])
def test_a_stopped_upgrade_reaches_the_floor_with_any_majority(started, monkeypatch) -> None:
    async def start(cluster: MemoryCluster, node: int) -> int:
        await cluster.restart(node)
        return broker(cluster, node).image.level

    async def scenario(cluster: MemoryCluster) -> None:
        await formed(cluster, 1, 2, 3)
        assert await versions(cluster) == (20, [20] * 3)
        await asyncio.gather(*map(cluster.crash, (1, 2, 3)))
        monkeypatch.undo()
        assert {*await asyncio.gather(*(start(cluster, it) for it in started))} == {FLOOR_LEVEL}
        await cluster.restart(1)
        await formed(cluster, 1, 2, 3)
        await until(same_image(cluster, 1, 2, 3))
        assert await versions(cluster) == (FLOOR_LEVEL, [METADATA_VERSION] * 3)

    at_level(monkeypatch, 20, reads=20)
    run(scenario, nodes=3)


def test_a_node_serves_nothing_until_the_controller_has_raised_the_level(monkeypatch) -> None:
    """A controller of the previous release refuses that while a node is down."""

    async def scenario(cluster: MemoryCluster) -> None:
        monkeypatch.undo()
        monkeypatch.setattr(levels, "_obstacle", lambda *_: "node 9 is out of service")
        starting = asyncio.ensure_future(cluster.restart(1))
        await until(lambda: "node 9 is out" in cluster.process.node.waiting.words)
        member = cluster.process.node._membership
        await until(lambda: member.metadata.image.nodes_in_service == {1})
        assert not (starting.done() or member.session.serving)
        monkeypatch.undo()
        await starting
        assert (member.metadata.image.level, member.session.serving) == (FLOOR_LEVEL, True)

    at_level(monkeypatch, 20)
    run(scenario)


@pytest.mark.parametrize("says", [0, 20])
def test_a_node_does_not_start_beside_one_before_the_previous_release(says, monkeypatch) -> None:
    identified = PeerService._identified

    async def scenario(cluster: MemoryCluster) -> None:
        await formed(cluster, 1, 2, 3)
        monkeypatch.undo()
        monkeypatch.setattr(
            PeerService, "_identified", lambda it: replace(identified(it), metadata_version=says)
        )
        with pytest.raises(ProcessDiedError, match=r"node 1 runs a release before 0\.6\.0") as end:
            await cluster.restart(3)
        assert end.value.__cause__.hint.startswith("stop all nodes")
        assert broker(cluster, 1).image.level == 20

    at_level(monkeypatch, 20, reads=20)
    run(scenario, nodes=3)


@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize(("level", "scheduled"), [(10, 0), (13, 1)])
def test_the_headers_of_jobs_that_no_turn_has_seen_keep_their_meaning(
    nodes, level, scheduled, monkeypatch
) -> None:
    def old_records():
        return [schedule(every=3_600_000), record(dedup="same"), record(dedup="same")]

    async def scenario(cluster: MemoryCluster) -> None:
        queues = await Queues(cluster).create("q")
        leader = broker(cluster, queues.leader("q"))
        key = TopicPartitionId(leader.image.topic_ids["q"], 0)
        await until(lambda: not leader.is_opening(leader.image.topic_named("q"), 0))
        stored = asyncio.get_running_loop().create_future()
        leader.writable(key).submit(batch_of(old_records()), -1, -1, reply_to(stored))
        await stored
        await asyncio.gather(*map(cluster.crash, list(cluster.processes)))
        monkeypatch.undo()
        await asyncio.gather(*map(cluster.restart, list(cluster.processes)))
        queues = Queues(cluster)
        assert len(await queues.jobs("q", "scheduled")) == scheduled
        assert len(await queues.jobs("q", "waiting")) == 3 - scheduled
        await queues.add("q", *old_records())
        assert len(await queues.jobs("q", "scheduled")) == 1
        assert len(await queues.jobs("q", "waiting")) == 4 - scheduled

    at_level(monkeypatch, level, reads=level)
    monkeypatch.setattr(QueueCoordinator, "led", lambda *_: None)
    run(scenario, nodes=nodes)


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
