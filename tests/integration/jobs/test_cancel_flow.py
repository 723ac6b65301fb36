"""One call cancels a whole flow, on the virtual clock."""

import asyncio

import pytest
from logd_client import App, TimeoutError

from logd.runtime.messages.forwarder import Forwarder
from tests.integration.jobs.scenes import in_memory, leader_of
from tests.integration.jobs.test_flows import Tasks


def tree(it, policy, seconds=100):
    """A root, two parents below it, and three children of each in another queue."""
    part, gather = (each.options(on_failure=policy) for each in (it.part, it.gather))
    middles = [
        gather.options(id=f"m{m}")
        .after(*[part.options(id=f"p{m}{n}").job(n, seconds) for n in range(3)])
        .job()
        for m in range(2)
    ]
    return it.gather.options(id="root").after(*middles)


async def unended(it):
    counts = [await each.counts() for each in (it.parents, it.parts)]
    return sum(each.waiting + each.leased + each.delayed + each.held for each in counts)


@pytest.fixture
def gate(monkeypatch):
    """While it is empty, no child is sent on."""
    opened, send = [], Forwarder._send

    async def held_up(*arguments):
        while not opened:
            await asyncio.sleep(0.1)
        return await send(*arguments)

    monkeypatch.setattr(Forwarder, "_send", held_up)
    return opened


@pytest.mark.parametrize("policy", ["fail", "ignore", "continue", "wait"])
@in_memory
async def test_any_job_cancels_its_whole_flow_and_no_parent_starts(cluster, policy):
    it = Tasks(cluster.app(), partitions=3)
    async with cluster.worker(it.app, 2):
        await tree(it, policy).send()
        await asyncio.sleep(1)
        leaf = await it.parts.get("p11")
        before = await leaf.flow()
        assert [job.id for job in before[:3]] == ["root", "m0", "m1"]
        assert {job.state for job in before} >= {"held", "leased"}
        assert await leaf.cancel_flow() == len(before) == 9
        await asyncio.sleep(150)
        assert await leaf.cancel_flow() == 0
    failed = await it.parents.failed() + await it.parts.failed()
    assert ([job.reason for job in failed], it.started) == (["cancelled"] * 9, [])


@pytest.mark.parametrize("keep", [1000, 0])
@in_memory
async def test_children_on_their_way_are_cancelled_when_they_arrive(cluster, gate, keep):
    app = cluster.app()
    app.queue("q", keep_failed=keep)
    it = Tasks(app)
    added = await tree(it, "ignore").send()
    states = [job.state for job in await (await it.parents.get("root")).flow()]
    assert states == ["held"] + ["unsent"] * 8
    asyncio.get_running_loop().call_later(5, gate.append, True)
    assert await added.cancel_flow() == 9
    await asyncio.sleep(10)
    assert await unended(it) == 0


@in_memory
async def test_a_cancel_that_cannot_finish_says_so_and_can_be_repeated(cluster, gate):
    it = Tasks(cluster.app())
    added = await tree(it, "ignore").send()
    with pytest.raises(TimeoutError, match=r"have not reached their queue 'q'.*again"):
        await added.cancel_flow()
    gate.append(True)
    assert (await added.cancel_flow(), await unended(it)) == (8, 0)


@in_memory
async def test_it_reaches_past_jobs_that_are_gone_and_spares_one_that_took_an_id(cluster):
    it = Tasks(cluster.app())
    await it.gather.options(id="m0").send()
    await tree(it, "wait").send()
    await asyncio.sleep(1)
    for gone in ("root", "m1"):
        await (await it.parents.get(gone)).discard()
    assert await (await it.parts.get("p10")).cancel_flow() == 6
    assert ((await it.parents.get("m0")).state, await unended(it)) == ("waiting", 1)


@in_memory(nodes=3)
async def test_a_wide_flow_is_cancelled_through_a_failover(cluster):
    it = Tasks(cluster.app(), partitions=2)
    added = await it.gather.after(*[it.part.job(n) for n in range(1100)]).send()
    cancelling = asyncio.ensure_future(added.cancel_flow())
    await cluster.crash(await leader_of(cluster))
    assert (await cancelling, await unended(it)) == (1101, 0)


@in_memory
async def test_a_job_without_a_flow_is_cancelled_alone(cluster):
    it = Tasks(App("nowhere:1"))
    cluster.connect(it.app)
    first = it.gather.send()
    it.gather.after(it.part.job(1)).send()
    assert (first.cancel_flow(), it.parents.counts().held) == (1, 1)
