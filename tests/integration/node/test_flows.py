"""Flows on real nodes, from raw records."""

import asyncio
import re

import pytest
from logd_wire.errors import InvalidRecordError, RecordTooLargeError

from logd.queues.steps import Kind
from logd.runtime.messages.forwarder import Forwarder
from logd.testing import run
from tests.support.flows import Queues, flow, node, record, stall_a_move
from tests.support.queue_metrics import queue_samples

P = "a/0/p"
CLEANING = {"retention.check.interval.ms": "1s", "log.cleaner.backoff.ms": "1s"}


def boom(_):
    return "Boom"


async def outcomes(queues, address=P):
    return [(each.state, each.result or each.reason) for each in await queues.children(address)]


def test_a_parent_runs_after_its_children_in_other_partitions_with_their_results():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b", partitions=2, queue__keep_done="0")
        middle = node("b/1/m", node("a/1/x"), node("b/1/y"), name="task")
        await queues.add("a", *flow(node(P, middle, node("a/0/z"))))
        assert await queues.work("b/1") == ["y"]
        assert await queues.work("a") == ["z"]
        await queues.fail_over("b/1")
        assert [await queues.ids(each, "held") for each in ("a", "b/1")] == [["p"], ["m"]]
        assert await outcomes(queues) == [("pending", ""), ("done", b"Z")]
        assert [await queues.work(each) for each in ("a/1", "b/1")] == [["x"], ["m"]]
        assert await queues.state(P) == "waiting"
        first = (await queues.children(P))[0]
        assert first == ("b", 1, b"m", "done", b"M", "", "", "", b"task", b"")
        assert await queues.job("b/1/m") is None

    run(scenario, nodes=3)


def test_the_four_policies_and_retries():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b", "c")
        policies = ("fail", "ignore", "continue", "wait")
        for name in policies:
            children = node(f"b/0/{name}", on_failure=name), node(f"c/0/{name}")
            await queues.add("a", *flow(node(f"a/0/{name}", *children)))

        async def states():
            return [await queues.state(f"a/0/{name}") for name in policies]

        await queues.work("b", boom)
        assert await states() == ["failed", "held", "waiting", "held"]
        assert queue_samples(cluster)["jobs", "a", "held"] == 2
        failed = await queues.job("a/0/fail")
        assert (failed.reason, failed.error) == ("child", "child fail has failed: Boom")
        await queues.work("c")
        assert await states() == ["failed", "waiting", "waiting", "held"]
        assert (await queues.children("a/0/ignore"))[0][3:8] == (
            "failed",
            b"",
            "attempts",
            "Boom",
            "ignore",
        )
        await queues.change("retry", "a/0/fail")
        assert await queues.state("a/0/fail") == "held"
        for name in ("fail", "wait"):
            await queues.change("retry", f"b/0/{name}")
        await queues.work("b")
        assert await states() == ["waiting"] * 4
        assert await outcomes(queues, "a/0/wait") == [("done", b"WAIT")] * 2

    run(scenario)


def test_every_way_to_lose_a_child_is_reported():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b", "purged", "deleted")
        await queues.create("full", queue__max_length="1", queue__overflow="reject-publish")
        await queues.add("full", record())
        await queues.add("b", record(id="taken", delay=10**6))
        reasons = {
            "b/0/expires": "expired",
            "b/0/taken": "duplicate",
            "b/0/discarded": "discarded",
            "b/0/cancelled": "cancelled",
            "purged/0/x": "discarded",
            "deleted/0/x": "discarded",
            "full/0/x": "maxlen",
        }
        ttls = {"b/0/expires": 10}
        children = (node(at, on_failure="ignore", ttl=ttls.get(at)) for at in reasons)
        await queues.add("a", *flow(node(P, *children, delay=5_000)))
        assert await queues.state(P) == "held"
        await queues.change("discard", "b/0/discarded")
        await queues.change("cancel", "b/0/cancelled")
        await queues.call("change", "purged", "purge", states=["waiting"])
        await asyncio.sleep(10)
        await queues.broker.topics.delete_topic("deleted")
        assert await queues.state(P) == "delayed"
        assert await outcomes(queues) == [("failed", reason) for reason in reasons.values()]

    run(scenario)


def test_a_child_whose_queue_is_deleted_before_it_is_sent_is_refused(monkeypatch):
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b")
        send = Forwarder._send

        async def delete_first(*arguments):
            monkeypatch.setattr(Forwarder, "_send", send)
            await queues.broker.topics.delete_topic("b")
            return await send(*arguments)

        monkeypatch.setattr(Forwarder, "_send", delete_first)
        await queues.add("a", *flow(node(P, node("b/0/x", on_failure="wait"))))
        assert await queues.state(P) == "failed"
        assert await outcomes(queues) == [("failed", "refused")]

    run(scenario)


def test_a_taken_root_drops_its_flow_and_a_new_root_ignores_the_old_children():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b")
        first = await queues.add("a", *flow(node(P, node("b/0/old"))))
        dropped = await queues.add("a", *flow(node(P, node("b/0/dropped"))))
        assert dropped.deduplicated == {dropped.base_offset: first.base_offset}
        assert await queues.change("cancel", P) == 1
        assert await queues.change("discard", P) == 1
        await queues.add("a", *flow(node(P, node("b/0/new"))))
        assert await queues.work("b", most=1) == ["old"]
        assert await queues.state(P) == "held"
        assert await queues.work("b") == ["new"]
        assert await queues.state(P) == "waiting"

    run(scenario)


@pytest.mark.parametrize("kind", [Kind.CHILD, Kind.REPORT])
def test_a_move_that_is_repeated_by_the_next_leader_adds_nothing_twice(monkeypatch, kind):
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b", queue__keep_done="0")
        stalled = stall_a_move(monkeypatch, kind, is_sent=True)
        await queues.add("a", *flow(node(P, node("b/0/x"), node("b/0/y"))))
        # Their ids are free again by the time that the move is repeated.
        assert await queues.work("b") == ["x", "y"]
        await queues.fail_over(await stalled)
        assert await queues.work("b") == []
        assert await outcomes(queues) == [("done", b"X"), ("done", b"Y")]
        assert await queues.work("a") == ["p"]

    run(scenario, nodes=3)


def test_a_thousand_results_are_listed_in_pages():
    def result(job_id):
        return job_id.ljust(64 * 1024 if int(job_id) % 14 == 0 else 0)

    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b", queue__keep_done="0")
        await queues.add("a", *flow(node(P, *(node(f"b/0/{n}") for n in range(1_000)))))
        await queues.work("b", result)
        assert await queues.state(P) == "waiting"
        page, cursor = await queues.call("children", "a", 0, cursor=(), limit=1_000)
        assert len(page) < 1_000 and cursor
        assert await outcomes(queues) == [("done", result(b"%d" % n)) for n in range(1_000)]

    run(scenario)


def test_the_cleaner_keeps_parents_reports_and_owed_results(monkeypatch):
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b", retention__ms="1000", queue__keep_done="0")
        await queues.add("a", *flow(node(P, node("b/0/x"), node("b/0/y"), node("b/0/z"))))
        await queues.work("b", most=1)
        await asyncio.sleep(1)
        with monkeypatch.context() as stalled:
            stalled.setattr(Forwarder, "on_owed", lambda _: None)
            await queues.work("b")
            assert await queues.state("b/0/y") == "done"
            await queues.change("discard", "b/0/z")
            await queues.change("discard", "b/0/y")
            for queue in "ab" * 8:
                await queues.add(queue, record())
                await queues.call("change", queue, "purge", states=["waiting"])
                await asyncio.sleep(0.7)
            await cluster.stop()
        await cluster.restart()
        assert await queues.state(P) == "waiting"
        assert await outcomes(queues) == [("done", each) for each in (b"X", b"Y", b"Z")]

    run(scenario, config=CLEANING)


def test_a_dead_letter_leaves_its_flow_behind_and_a_cancelled_job_is_none():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "dead")
        exchange = {"exchange": "amq.default", "routing_key": "dead"}
        await queues.create("b", **{f"queue__dead_letter__{k}": v for k, v in exchange.items()})
        await queues.add("a", *flow(node(P, node("b/0/x", on_failure="wait"))))
        await queues.add("b", record(id="cancelled"))
        await queues.change("cancel", "b/0/cancelled")
        await queues.work("b", boom)
        assert await queues.state(P) == "failed"
        assert await outcomes(queues) == [("failed", "attempts")]
        (letter,) = await queues.jobs("dead", "waiting")
        assert letter.record.value == b"x" and not re.search(
            "logd-(?!id)", str(letter.record.headers)
        )

    run(scenario)


def test_a_flow_for_a_queue_that_cannot_take_it_adds_nothing():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a")
        await queues.create("small", max__message__bytes="1KiB")
        await cluster.create_topic("t")
        for child, error, text in (
            (node("nowhere/0/x"), InvalidRecordError, "queue 'nowhere', which does not exist"),
            (node("a/1/x"), InvalidRecordError, "partition 1 of queue 'a'"),
            (node("t/0/x"), InvalidRecordError, "not a queue"),
            (node("small/0/x", name="n" * 2_000), RecordTooLargeError, "takes 1024"),
        ):
            with pytest.raises(error, match=text):
                await queues.add("a", *flow(node(P, child)))
        assert (await queues.add("a", record())).base_offset == 0

    run(scenario)
