"""Flows as an application sends and sees them, on the virtual clock."""

import asyncio
import contextlib
from datetime import date

import pytest
from logd_client import (
    Acl,
    App,
    AuthError,
    ConfigError,
    Fail,
    InvalidRecordError,
    Job,
    JobFailedError,
    RecordTooLargeError,
)
from logd_client._transport.methods import PRODUCE

from tests.integration.jobs.scenes import in_memory, leader_of, now, results


class Tasks:
    """A parent in one queue, and its children in another."""

    def __init__(self, app, **options):
        self.app, self.is_broken, self.started = app, True, []
        self.parents, self.parts = app.queue("q"), app.queue("parts", **options)

        @self.parts.task
        async def part(n: int, seconds: float = 0, fails: bool = False) -> int:
            await asyncio.sleep(seconds)
            if fails and self.is_broken:
                raise Fail("broken")
            return n

        @self.parents.task
        def gather(pad: str = "", *, job: Job):
            self.started.append(now())
            return [each.result if each.state == "done" else each.state for each in job.children]

        self.part, self.gather = part, gather

    async def added(self):
        return [(await each.counts()).totals.added for each in (self.parents, self.parts)]


@in_memory
async def test_a_parent_runs_after_both_children_and_reads_their_results(cluster):
    app = App("nowhere:1")
    documents, users = app.queue("documents"), app.queue("users", partitions=3)

    @documents.task
    async def fetch(order: str) -> date:
        await asyncio.sleep(5)
        return date(2026, 1, 2)

    user = users.task(name="user")(lambda number: {"number": number})

    @documents.task
    def invoice(order: str, *, job: Job) -> str:
        assert [(each.queue, each.name) for each in job.children] == [
            ("documents", "fetch"),
            ("users", "user"),
        ]
        return f"{job.id} {order} {job.children[0].result:%d.%m.} {job.children[1].result}"

    async with cluster.worker(app, concurrency=2):
        added = invoice.after(fetch.job("o1"), user.options(id="u").job(42)).send("o1")
        await asyncio.sleep(4)
        held = documents.get(added.id)
        assert (held.state, documents.counts().held) == ("held", 1)
        assert [job.id for job in documents.jobs("held")] == [added.id]
        assert [(each.state, each.result) for each in held.children] == [
            ("pending", None),
            ("done", {"number": 42}),
        ]
        assert held.children[1].id == users.get("u").id
        assert {each.reason for each in documents.events("start", timeout=0)} == {""}
        assert added.result() == f"{added.id} o1 02.01. {{'number': 42}}"


@pytest.mark.parametrize(
    ("policy", "outcome", "seconds"),
    [
        (None, "child", None),
        ("ignore", ["failed", 2], 5),
        ("continue", ["failed", "pending"], 0),
        ("wait", [1, 2], 10),
    ],
)
@in_memory
async def test_a_failed_child_follows_its_policy(cluster, policy, outcome, seconds):
    tasks = Tasks(cluster.app())
    failing = tasks.part.options(id="bad", on_failure=policy).job(1, fails=True)
    async with cluster.worker(tasks.app, concurrency=3):
        start = now()
        added = await tasks.gather.after(failing, tasks.part.job(2, 5)).send()
        await asyncio.sleep(10)
        child = (await tasks.parents.get(added.id)).children[0]
        assert (child.reason, child.error) == ("rejected", "Fail: broken")
        tasks.is_broken = False
        await (await tasks.parts.get("bad")).retry()
        try:
            found = await added.result()
        except JobFailedError as error:
            found = error.reason
    assert found == outcome
    assert [round(each - start) for each in tasks.started] == [seconds] * (seconds is not None)


@in_memory
async def test_a_flow_that_is_refused_adds_nothing(cluster):
    tasks = Tasks(cluster.app())
    gather, part = tasks.gather, tasks.part
    deep = part.job(0)
    for _ in range(100):
        deep = gather.after(deep).job()
    named = [part.options(id=f"{n:0255}").job(n) for n in range(300)]
    for flow, kind, words in [
        (deep, ConfigError, "100 jobs deep"),
        (gather.after(*[part.job(0)] * 10_000).job(), RecordTooLargeError, "10000 jobs"),
        (gather.after(*[gather.job("x" * 2**19)] * 3).job(), RecordTooLargeError, "max.message"),
        (gather.after(*named).job(), RecordTooLargeError, "shorter ids"),
        (gather.after(named[0], named[0]).job(), ConfigError, "twice"),
        (gather.after(part.options(id="a\nb").job(0)).job(), ConfigError, "line break"),
    ]:
        with pytest.raises(kind, match=words) as raised:
            await tasks.parents.add_many([flow])
        assert raised.value.hint.startswith("the flow was not added")
    with pytest.raises(ConfigError, match="unpack a list"):
        gather.after([part.job(0)])
    with pytest.raises(ConfigError, match="'ignore'"):
        part.options(on_failure="skip")
    assert await tasks.added() == [0, 0]

    admin = cluster.admin(principal="Node:1")
    rights = [("WRITE", "q"), ("DESCRIBE", "parts")]
    await admin.set_security_mode("report")
    await admin.create_acls(Acl("User:ann", what, "TOPIC", name) for what, name in rights)
    await admin.set_security_mode("enforced", force=True)
    ann = Tasks(cluster.app(principal="User:ann"))
    with pytest.raises(AuthError, match="WRITE topic parts"):
        await ann.gather.after(ann.gather.job(), ann.part.job(1)).send()
    assert await ann.added() == [0, 0]


@in_memory
async def test_a_flow_is_not_divided_when_the_node_refuses_its_size(cluster):
    tasks = Tasks(cluster.app())
    await tasks.gather.send()
    await cluster.admin().alter_topic("q", set_config={"max.message.bytes": "20000"})
    flow = tasks.gather.after(*[tasks.gather.job("x" * 9_000)] * 3).job()
    with pytest.raises(RecordTooLargeError):
        await tasks.parents.add_many([tasks.gather.job(), flow, tasks.gather.job()])
    await tasks.gather.send()
    counts = await tasks.parents.counts()
    assert (counts.totals.added, counts.held) == (4, 0)


@in_memory(nodes=3)
async def test_a_flow_is_added_once_though_its_leader_dies_before_the_answer(cluster):
    tasks = Tasks(cluster.app())
    async with cluster.worker(tasks.app, concurrency=5):
        leader, loop = await leader_of(cluster), asyncio.get_running_loop()

        def lose_the_answer(connection, method, to_server, _data):
            if method != PRODUCE or to_server or not connection.client.startswith("app"):
                return False
            cluster.network.interceptor = None
            loop.call_soon(lambda: cluster.processes[leader].crash(power_loss=True))
            return True

        cluster.network.interceptor = lose_the_answer
        added = await tasks.gather.after(*map(tasks.part.job, range(20))).send()
        assert not (cluster.processes[leader].up or added.deduplicated)
        assert await added.result() == list(range(20))
    assert (len(tasks.started), (await tasks.parts.counts()).done) == (1, 20)


@in_memory(nodes=3)
async def test_a_flow_waits_until_its_leader_knows_a_new_queue_of_children(cluster):
    tasks = Tasks(cluster.app())
    controller = cluster.leader()
    late = controller % 3 + 1
    await cluster.admin().create_topic("q", replica_assignment=[[late]], config={"queue": "true"})
    await tasks.gather.after(tasks.gather.job()).send()
    cluster.isolate(late)
    asyncio.get_running_loop().call_later(0.4, cluster.heal)
    await tasks.gather.after(tasks.part.job(1)).send()
    assert (await tasks.parents.counts()).held == 2


@in_memory
async def test_a_deleted_queue_of_children_is_made_again(cluster):
    tasks, admin = Tasks(cluster.app()), cluster.admin()
    flows = [tasks.gather.after(tasks.part.job(n)) for n in range(2)]
    await flows[0].send()
    await admin.delete_topic("parts")
    assert not (await flows[0].send()).deduplicated
    await admin.delete_topic("parts")
    added = await tasks.parents.add_many([flow.job() for flow in flows])
    async with cluster.worker(tasks.app):
        assert await results(added) == [[0], [1]]
    # A second try would put the flow behind the job that follows it.
    await admin.delete_topic("parts")
    with pytest.raises(InvalidRecordError, match="parts"):
        await tasks.parents.add_many([flows[0].job(), tasks.gather.job()])
    assert (await tasks.parents.counts()).totals.added == 5


@in_memory
async def test_a_fan_out_arrives_in_order_over_several_pages(cluster):
    tasks = Tasks(cluster.app(), partitions=2, keep_done=0)
    async with cluster.worker(tasks.app, concurrency=5):
        added = await tasks.gather.after(*map(tasks.part.job, range(1_001))).send()
        assert await added.result() == list(range(1_001))


@in_memory
async def test_chains_without_their_tasks_go_among_plain_jobs(cluster):
    tasks, sender = Tasks(cluster.app()), cluster.app()
    parents, parts = sender.queue("q"), sender.queue("parts")
    inner = parents.job("gather").after(parts.job("part", {"n": 1}))
    named = parents.job("gather", id="once").after(inner)
    added = await parents.add_many([inner, parents.job("gather").after(), inner, named, named])
    assert [each.deduplicated for each in added] == [False] * 4 + [True]
    async with cluster.worker(tasks.app):
        assert await results(added) == [[1], [], [1], [[1]], [[1]]]
    assert (await parts.counts()).done == 3


@in_memory
async def test_take_and_on_failed_see_the_children(cluster):
    tasks, seen = Tasks(cluster.app()), asyncio.Queue()
    tasks.parents.on_failed(lambda job, _: seen.put_nowait(job.children))
    async with cluster.worker(tasks.app):
        await tasks.gather.after(tasks.part.job(1, fails=True)).send()
        assert [each.error for each in await seen.get()] == ["Fail: broken"]
    await tasks.gather.after(tasks.part.job(7)).send()
    taking = contextlib.aclosing(tasks.parents.take())
    async with cluster.worker(tasks.app, queues=["parts"]), taking as messages:
        message = await anext(messages)
        message.ack()
    assert [each.result for each in message.children] == [7]
