"""Results are told on the sender's stream, from memory, and from the log where that fails."""

import asyncio
from collections import Counter

import pytest
from logd_client import Fail, JobFailedError, TimeoutError
from logd_client._engine.cluster import NodeConnection
from logd_client._transport.methods import PRODUCE, QUEUE_AWAIT
from logd_proto.v1.log_pb2 import ProduceRequest
from logd_wire.errors import ClosedError, InvalidRequestError, UnknownTopicError
from logd_wire.limits import QUESTIONS_MAX

from logd.node.services import questions
from logd.rpc import produce_answers
from logd.runtime.queues import results as memory
from logd.runtime.queues.inspection import Inspection
from tests.integration.jobs.scenes import in_memory, leader_of, now, results

DAY = 24 * 3600


@pytest.fixture
def seen(monkeypatch):
    """Counts the calls of `Queue.Await`, the questions, and the searches of the log for ends."""
    counts = Counter()

    def count(owner, name, what, applies=lambda *_: True):
        original = getattr(owner, name)

        def counted(*arguments, **named):
            counts[what] += bool(applies(*arguments))
            return original(*arguments, **named)

        monkeypatch.setattr(owner, name, counted)

    count(NodeConnection, "call", "calls", lambda _, method, __: method == QUEUE_AWAIT)
    count(questions.Questions, "ask", "questions")
    count(Inspection, "_logged_ends", "reads", lambda _, jobs, __: jobs)
    return counts


def echo_of(cluster, **options):
    app = cluster.app()

    async def echo(value, seconds: float = 0):
        await asyncio.sleep(seconds)
        if value == "bad":
            raise Fail("no good")
        return value

    return app, app.queue("q", **options).task(name="echo")(echo)


def nodes(cluster):
    return [each.node for each in cluster.processes.values() if each.up]


def open_questions(cluster):
    return sum(node.services.queues.questions.open_count for node in nodes(cluster))


@pytest.mark.parametrize("kept", [{}, {"keep_done": 0, "keep_failed": 0}])
@in_memory(nodes=3)
async def test_results_and_failures_need_no_call(cluster, seen, kept):
    app, echo = echo_of(cluster, partitions=3, **kept)

    async def round_trip(value, late_s=0):
        added = await echo.options(key=str(value)).send(value, 0.01)
        await asyncio.sleep(late_s)
        return await added.result()

    async with cluster.worker(app):
        assert await asyncio.gather(*map(round_trip, range(30))) == list(range(30))
        assert await asyncio.gather(*(round_trip(n, 0.3) for n in range(6))) == list(range(6))
        with pytest.raises(JobFailedError, match=r"\(rejected\).*no good"):
            await round_trip("bad")
        flow = await echo.after(echo.job(1), echo.job(2)).send("root")
        assert await flow.result() == "root"
    assert +seen == {"questions": 38}


@in_memory
async def test_an_old_result_is_read_from_the_log(cluster, seen):
    app, echo = echo_of(cluster)
    async with cluster.worker(app):
        added = await echo.send("old")
        await asyncio.sleep(5)
        began = now()
        assert await added.result() == "old"
        assert now() - began < 0.05
    assert seen == {"questions": 1, "calls": 1, "reads": 1}


@pytest.mark.parametrize("pause_s", [0, 5])
@in_memory
async def test_a_job_that_runs_again_has_its_new_end(cluster, pause_s):
    app, runs = cluster.app(), []

    @app.queue("q").task
    async def moody():
        runs.append(await asyncio.sleep(0.2))
        if len(runs) == 1:
            raise Fail("at first")
        return "at last"

    async with cluster.worker(app):
        added = await moody.send()
        with pytest.raises(JobFailedError):
            await added.result()
        await asyncio.sleep(pause_s)
        await (await moody.queue.get(added.id)).retry()
        assert await added.result() == "at last"


@pytest.mark.parametrize("how", ["discard", "purge", "delete", "close"])
@in_memory
async def test_a_wait_ends_at_once_with_its_job(cluster, how):
    app, echo = echo_of(cluster)
    added = await echo.send(1)
    waiting = asyncio.create_task(added.result())
    await asyncio.sleep(100)
    act, error = {
        "discard": ((await echo.queue.get(added.id)).discard, JobFailedError),
        "purge": (echo.queue.purge, JobFailedError),
        "delete": (lambda: cluster.admin().delete_topic("q"), UnknownTopicError),
        "close": (app.close, ClosedError),
    }[how]
    await act()
    with pytest.raises(error):
        await asyncio.wait_for(waiting, 2)
    await asyncio.sleep(0.1)
    assert open_questions(cluster) == 0


@pytest.mark.parametrize("timeout", [0, 5])
@in_memory
async def test_a_new_queue_of_the_same_name_gives_no_result_for_an_old_job(cluster, timeout):
    _, old_echo = echo_of(cluster)
    old = await old_echo.send("old")
    await cluster.admin().delete_topic("q")
    app, echo = echo_of(cluster)
    async with cluster.worker(app):
        new = await echo.send("new")
        assert (new.offset, await new.result()) == (old.offset, "new")
    with pytest.raises(UnknownTopicError, match="was deleted"):
        await old.result(timeout)


@pytest.mark.parametrize("fault", ["crash", "stop", "isolate"])
@in_memory(nodes=3)
async def test_a_wait_follows_the_next_leader(cluster, fault):
    app, echo = echo_of(cluster)
    added = await echo.queue.add_many([echo.job(number) for number in range(3)])
    waiting = asyncio.create_task(results(added))
    await asyncio.sleep(1)
    leader = await leader_of(cluster)
    if fault == "isolate":
        cluster.isolate(leader)
    else:
        await getattr(cluster, fault)(leader)
    async with cluster.worker(app):
        assert await asyncio.wait_for(waiting, 30) == [0, 1, 2]


@in_memory
async def test_callers_that_give_up_leave_nothing_behind(cluster):
    app, echo = echo_of(cluster)
    added = await echo.send("shared")
    patient, cancelled = asyncio.create_task(added.result()), asyncio.create_task(added.result())
    for _ in range(20):
        with pytest.raises(TimeoutError):
            await (await echo.send(0)).result(timeout=0.01)
    cancelled.cancel()
    await asyncio.sleep(0.1)
    assert open_questions(cluster) == 1
    async with cluster.worker(app):
        assert await patient == "shared"


@in_memory(limit_s=2 * DAY)
async def test_a_day_of_waiting_costs_one_question(cluster, seen):
    app, echo = echo_of(cluster)
    async with cluster.worker(app):
        added = await echo.options(delay=DAY).send("late")
        assert await added.result() == "late"
    assert seen["questions"] == 1 and seen["calls"] <= 15


@in_memory(limit_s=700)
async def test_the_checks_of_a_long_wait_become_rare(cluster, seen):
    """Without a delayed job, the cluster skips no time."""
    _, echo = echo_of(cluster)
    with pytest.raises(TimeoutError):
        await (await echo.send(1)).result(timeout=330)
    assert +seen == {"questions": 1, "calls": 6}


@in_memory
async def test_a_node_without_questions_is_called(cluster, seen, monkeypatch):
    monkeypatch.setattr(NodeConnection, "has_feature", lambda *_: False)
    app, echo = echo_of(cluster)
    async with cluster.worker(app):
        assert await results([await echo.send(n, (n + 1) / 2) for n in range(3)]) == [0, 1, 2]
    assert seen["questions"] == seen["reads"] == 0 < seen["calls"] < 40


@pytest.mark.parametrize("limit", ["STREAM_QUESTIONS_MAX", "NODE_QUESTIONS_MAX"])
@in_memory
async def test_callers_beyond_the_limit_still_get_their_results(cluster, monkeypatch, limit):
    monkeypatch.setattr(questions, limit, 5)
    app, echo = echo_of(cluster)
    waiting = asyncio.create_task(results([await echo.send(n) for n in range(20)]))
    await asyncio.sleep(1)
    assert open_questions(cluster) == 5
    async with cluster.worker(app):
        assert await waiting == list(range(20))


@in_memory
async def test_more_questions_than_fit_a_request(cluster):
    app, echo = echo_of(cluster)
    count = QUESTIONS_MAX + 50
    added = await echo.send_many([{"value": 7}] * count)
    waiting = asyncio.create_task(results(added))
    await asyncio.sleep(1)
    assert open_questions(cluster) == count
    async with cluster.worker(app, 100):
        assert await waiting == [7] * count


@in_memory
async def test_a_response_has_a_bounded_size(cluster, seen, monkeypatch):
    monkeypatch.setattr(produce_answers, "UNSENT_BYTES_MAX", 2_500)
    app, echo = echo_of(cluster)
    values = [f"{number:1000}" for number in range(8)]
    waiting = asyncio.create_task(results([await echo.send(value, 1) for value in values]))
    async with cluster.worker(app, 8):
        assert await waiting == values
    assert seen["calls"] > 0 == seen["reads"]


@in_memory
async def test_the_queues_of_a_node_share_a_bounded_memory(cluster, monkeypatch):
    monkeypatch.setattr(memory, "MEMORY_BYTES", 100_000)
    app, dispatchers = cluster.app(), []
    (node,) = nodes(cluster)
    node.broker.queues.add_load_listener(lambda _, loaded: dispatchers.append(loaded))
    tasks = [app.queue(name).task(name="pad")(lambda size: "x" * size) for name in "abcd"]
    async with cluster.worker(app, 20):
        for task in tasks:
            added = await task.send_many({"size": 10_000} for _ in range(8))
            assert await results(added) == ["x" * 10_000] * 8
        kept = [len(end.result) for each in dispatchers for end in each.results.known.values()]
        assert 10_000 < sum(kept) <= 100_000


@in_memory
async def test_each_odd_question_gets_an_answer_or_stays_open(cluster):
    _, echo = echo_of(cluster)
    job = {"topic_id": (await echo.send(1))._receipt.batch.topic_id}
    await cluster.create_topic("plain")
    plain = nodes(cluster)[0].broker.image.topic_named("plain").topic_id
    expected = [
        ({"topic_id": b"short"}, ""),
        ({"topic_id": bytes(16)}, ""),
        ({"topic_id": plain}, ""),
        (job | {"partition": -1}, ""),
        (job | {"partition": 1}, ""),
        (job | {"offset": -1}, ""),
        (job | {"no_wait": True}, "pending"),
        (job | {"no_wait": True, "offset": 2**63 - 1}, "gone"),
        (job | {"no_wait": True, "offset": -1, "job_id": b"\xff" * 9_000}, "gone"),
    ]
    stream = cluster.transport().connect(cluster.address).stream(PRODUCE)
    asked = [fields | {"id": number} for number, (fields, _) in enumerate(expected)]
    unanswered = [job | {"id": 99}, job | {"id": 99, "offset": 2**63 - 1}]
    await stream.write(ProduceRequest(questions=asked + unanswered, withdrawn=[98]))
    assert [each.state for each in (await stream.read()).answers] == [it for _, it in expected]
    assert open_questions(cluster) == 1
    await stream.write(ProduceRequest(questions=[job] * (QUESTIONS_MAX + 1)))
    with pytest.raises(InvalidRequestError, match="questions"):
        await stream.read()
    assert open_questions(cluster) == 0
