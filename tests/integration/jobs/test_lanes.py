"""The sessions of a worker at one node share a stream of `Queue.WorkMany`."""

import asyncio

import pytest
from logd_client._engine.jobs import work_streams
from logd_client._transport.methods import QUEUE_WORK_MANY
from logd_proto.v1 import queue_pb2 as pb
from logd_wire.errors import ErrorCode, InvalidRequestError

from logd.node.services.queues import SHARED_BYTES_MAX
from logd.rpc import work_lanes
from tests.integration.jobs.scenes import counts, in_memory, results
from tests.integration.runtime.test_idle_queues import calls_in, with_tasks


async def open_stream(cluster):
    return await cluster.admin().cluster.connection(cluster.address).open_stream(QUEUE_WORK_MANY)


async def topic_id(cluster):
    await cluster.app().queue("q").add("task", {})
    return cluster.process.node.broker.image.topic_ids["q"]


def attach(lane, topic, window=0):
    fields = {"topic_id": topic, "session": lane, "attempt": 1, "timeout_ms": 30_000}
    return {"lane": lane, "frame": {"attach": fields, "sequence": 1, "window": window}}


async def run_one_job_each(cluster, count):
    app, tasks = with_tasks(cluster, count)
    errors = []
    app.queue("q0").on_error(lambda _job, error: errors.append(error))
    with calls_in("/rpc/queue") as calls:
        async with cluster.worker(app):
            assert await results([await task.send() for task in tasks]) == [None] * count
    assert not errors
    return calls


@in_memory(config={"limits.streams_per_connection": "8"})
async def test_a_worker_opens_another_stream_only_when_one_is_full(cluster, monkeypatch):
    for module in (work_streams, work_lanes):
        monkeypatch.setattr(module, "WORK_LANES_MAX", 5)
    app, tasks = with_tasks(cluster, 12)
    async with cluster.worker(app):
        for task in tasks:
            await (await task.send()).result()
        with calls_in("/rpc/work_lanes") as calls:
            await asyncio.sleep(5)
    assert calls["WorkLanes._take"] == 3


@in_memory
async def test_a_refused_or_closed_lane_leaves_the_others(cluster):
    topic, stream = await topic_id(cluster), await open_stream(cluster)
    frames = [attach(1, topic, 1), attach(2, bytes(16)), attach(3, topic)]
    await stream.write(pb.WorkManyRequest(frames=frames))
    first = {}
    while len(first) < 3:
        first |= {each.lane: each for each in (await stream.read()).responses}
    assert first[2].error.code == ErrorCode.UNKNOWN_TOPIC
    assert first[1].response.offsets == [0]
    later = [{"lane": lane, "frame": {"sequence": 2, "window": 1}} for lane in (1, 2, 3)]
    await stream.write(pb.WorkManyRequest(closed=[1], frames=later))
    async with asyncio.timeout(6):
        (again,) = (await stream.read()).responses
    assert (again.lane, again.response.offsets, again.response.losses) == (3, [0], [1])


@pytest.mark.parametrize(
    "fault", ["lane 0", "no attach", "early", "again", "window", "closed", "lanes"]
)
@in_memory
async def test_a_malformed_message_ends_the_stream(cluster, fault):
    topic, stream = await topic_id(cluster), await open_stream(cluster)
    await stream.write(pb.WorkManyRequest(frames=[attach(1, topic)]))
    await stream.read()
    fields = {
        "lane 0": {"frames": [attach(0, topic)]},
        "no attach": {"frames": [{"lane": 2, "frame": {"sequence": 1}}]},
        "early": {"frames": [attach(2, topic), {"lane": 2, "frame": {"sequence": 2}}]},
        "again": {"frames": [attach(1, topic)]},
        "window": {"frames": [{"lane": 1, "frame": {"sequence": 2, "window": -1}}]},
        "closed": {"closed": range(1_001)},
        "lanes": {"frames": [attach(lane, topic) for lane in range(2, 1_002)]},
    }[fault]
    await stream.write(pb.WorkManyRequest(**fields))
    with pytest.raises(InvalidRequestError):
        await stream.read()
    await asyncio.sleep(6)
    assert (await counts(cluster)).sessions == 0


@in_memory
async def test_a_worker_that_does_not_read_holds_a_bounded_amount(cluster):
    topic, stream = await topic_id(cluster), await open_stream(cluster)
    queue, budget = cluster.app().queue("q"), cluster.process.node.broker.budgets["fetch"]
    for _ in range(80):
        await queue.add("task", {"text": "x" * 200_000})
    await stream.write(pb.WorkManyRequest(frames=[attach(n, topic, 1) for n in range(1, 81)]))
    await asyncio.sleep(1)
    assert 0 < budget.held <= SHARED_BYTES_MAX
    stream.cancel()
    await asyncio.sleep(1)
    assert budget.held == 0


@in_memory
async def test_pings_do_not_wait_for_room_in_a_message(cluster, monkeypatch):
    app, tasks = with_tasks(cluster, 6)
    async with cluster.worker(app):
        await results([await task.send() for task in tasks])
        await asyncio.sleep(1)
        monkeypatch.setattr(work_streams, "_MESSAGE_BYTES", 0)
        with calls_in("/rpc/work_") as calls:
            await asyncio.sleep(5)
    assert (calls["WorkLanes._take"], calls["later_frame"]) == (1, 6)
