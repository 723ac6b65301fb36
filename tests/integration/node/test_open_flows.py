"""Open flows on real nodes, from raw records."""

import asyncio

import pytest

from logd.queues.steps import Kind
from logd.testing import run
from tests.support.flows import Queues, adoption, node, open_flow, record, stall_a_move

P = "a/0/p"


async def outcomes(queues):
    return [(each.id, each.state, each.result) for each in await queues.children(P)]


@pytest.mark.parametrize("is_sent", [False, True])
@pytest.mark.parametrize("kind", [Kind.CHILD, Kind.REPORT])
def test_adopted_children_run_and_report_once_through_a_failover(monkeypatch, kind, is_sent):
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b", queue__keep_done="0")
        await queues.add("a", record(id="p"))
        stalled = stall_a_move(monkeypatch, kind, is_sent=is_sent)
        await queues.add("a", *adoption(node(P, node("b/0/x"), node("b/0/y")), 0))
        ran = await queues.work("b")
        await queues.fail_over(await stalled)
        assert ran + await queues.work("b") == ["x", "y"]
        await asyncio.sleep(1)
        assert await outcomes(queues) == [(b"x", "done", b"X"), (b"y", "done", b"Y")]

    run(scenario, nodes=3)


def test_a_caller_waits_until_the_parent_has_the_report(monkeypatch):
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b")
        await queues.add("a", *open_flow(node(P, node("b/0/x"), node("b/0/y"))))
        assert await queues.call("moved", "a", [1, 2], 5_000) == []
        await queues.change("detach", "b/0/x")
        await queues.call("moved", "b", [], 5_000)
        assert await outcomes(queues) == [(b"y", "pending", b"")]
        assert (await queues.job("b/0/x")).parent_note == b"-"

        stall_a_move(monkeypatch, Kind.REPORT, is_sent=False)
        await queues.change("discard", "b/0/y")
        waiting = asyncio.ensure_future(queues.call("moved", "b", [1], 5_000))
        assert not (await asyncio.wait([waiting], timeout=4))[0]
        await waiting

    run(scenario)


def test_a_job_that_is_gone_takes_no_children():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b")
        await queues.add("a", record(id="p"))
        await queues.change("discard", P)
        offset = (await queues.add("a", *adoption(node(P, node("b/0/x")), 0))).base_offset
        assert await queues.call("moved", "a", [offset, offset + 1], 5_000) == [offset]
        assert await queues.work("b") == []

    run(scenario)


def test_a_parent_does_not_wait_for_a_child_that_is_deduplicated():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b")
        await queues.add("b", record(id="holder", dedup="d"))
        await queues.add("a", *open_flow(node(P, node("b/0/x", dedup="d"))))
        assert (await queues.state(P), await outcomes(queues)) == ("waiting", [])

    run(scenario)


def test_a_root_whose_id_is_taken_adds_its_children_only_if_it_joins():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b")
        for token, (child, join) in enumerate((("x", None), ("y", None), ("z", 1))):
            await queues.add("a", *open_flow(node(P, node(f"b/0/{child}"), join=join), token))
        assert await queues.work("b") == ["x", "z"]
        assert await queues.state(P) == "waiting"

    run(scenario)


def test_children_are_listed_in_pages():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b")
        await queues.add("a", record(id="p"))
        for start in (0, 700):
            some = (node(f"b/0/{n}") for n in range(start, start + 700))
            await queues.add("a", *adoption(node(P, *some), 0, start))
        assert [int(each.id) for each in await queues.children(P)] == list(range(1_400))

    run(scenario)
