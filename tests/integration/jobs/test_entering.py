"""An App that is entered more than once, and one that a test leads to its own node."""

import asyncio
import os
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from logd_client import Admin, App, ClosedError, ConfigError, Consumer, Producer, aio

from logd.testing import serve
from tests.integration.jobs.scenes import in_memory


@pytest.fixture(scope="module")
def node():
    with serve() as served:
        yield served


@pytest.fixture
def elsewhere():
    """The address of a developer's own node, which nothing may reach."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()


@in_memory
async def test_tasks_hooks_and_schedules_work_in_each_block(cluster):
    app, seen = cluster.app(), []
    queue = app.queue("q", keep_done="1h")
    double = queue.task(name="double")(lambda number: 2 * number)
    queue.task(name="tick", every=10)(lambda: seen.append("tick"))
    app.on_start(lambda: seen.append("start"))
    app.on_stop(lambda: seen.append("stop"))
    added = []
    for number in range(3):
        async with app, cluster.worker(app):
            added.append(await double.send(number))
            await asyncio.sleep(15)
            assert [await each.result() for each in added] == [0, 2, 4][: number + 1]
        assert (seen[0], seen[1], seen[-1]) == ("start", "tick", "stop")
        seen.clear()
        with pytest.raises(ClosedError):
            await double.send(0)


@in_memory
async def test_an_inner_block_closes_and_ends_the_worker(cluster):
    app = cluster.app()
    task = app.queue("q").task(name="t")(lambda: None)
    async with app:
        running = asyncio.create_task(app.run())
        async with app:
            await (await task.send()).result()
        await running
        with pytest.raises(ClosedError):
            await task.send()


@in_memory
async def test_a_worker_of_an_earlier_block_does_not_come_back(cluster):
    app = cluster.app()
    task = app.queue("q").task(name="t")(lambda: None)
    async with app:
        running = asyncio.create_task(app.run())
        await (await task.send()).result()
    async with app:
        await running
        assert await task.queue.workers() == []


def test_an_app_is_entered_on_one_loop_after_another(node):
    app = aio.App(node.grpc)
    echo = app.queue("loops").task(name="echo")(lambda word: word)

    async def lifespan(word):
        async with app, asyncio.TaskGroup() as tasks:
            tasks.create_task(app.run())
            result = await (await echo.send(word)).result(60)
            app.stop()
        return result

    assert [asyncio.run(lifespan(word)) for word in "ab"] == ["a", "b"]


def test_a_blocking_app_keeps_its_cluster_and_is_shared_by_threads(node, elsewhere, monkeypatch):
    monkeypatch.setenv("LOGD_BOOTSTRAP", node.grpc)
    app, done = App(), threading.Semaphore(0)
    monkeypatch.setenv("LOGD_BOOTSTRAP", elsewhere)
    task = app.queue("threads").task(name="t")(app.stop)
    app.on_stop(done.release)
    for _ in range(2):
        with app:
            task.send()
            app.run()
        assert done.acquire(blocking=False)

    with app, ThreadPoolExecutor(4) as pool:
        assert len(set(pool.map(lambda _: task.send().id, range(20)))) == 20
    with pytest.raises(ClosedError):
        task.send()


def test_clients_with_another_address_and_login_reach_the_tests_node(node, elsewhere):
    login = {
        "security_protocol": "SASL_SSL",
        "sasl_plain_username": "ann",
        "sasl_plain_password": "secret",
    }
    named, forgotten = App(elsewhere, **login), App(elsewhere, **login)
    producer, variable = Producer(elsewhere, **login), os.environ.get("LOGD_BOOTSTRAP")
    named.close()
    with node.connect(named), forgotten, producer:
        named.queue("led").add("t")
        forgotten.queue("led").add("t")
        producer.send_and_wait("led-records", "tea")
        reading = {"bootstrap_servers": elsewhere, "auto_offset_reset": "earliest"}
        with Consumer("led-records", **reading) as consumer:
            assert consumer.getone(timeout=60).value == b"tea"
        assert os.environ["LOGD_BOOTSTRAP"] == node.grpc
        # The children of a worker connect with these.
        assert named._connection.options["bootstrap_servers"] == node.grpc
    with Admin(node.grpc) as admin:
        assert admin.queue("led").counts().waiting == 2
    assert os.environ.get("LOGD_BOOTSTRAP") == variable
    assert named._connection.options["bootstrap_servers"] == elsewhere
    with pytest.raises(ConfigError, match="not a Producer"), node.connect(producer):
        pass


def test_another_test_node_stays_reachable_and_an_app_moves_between_them(node):
    with serve() as other, App(node.grpc) as app:
        app.queue("moved").add("t")
        with other.connect(app), Admin(node.grpc) as admin:
            assert app.queue("moved").counts().waiting == 0
            assert admin.queue("moved").counts().waiting == 1
        assert app.queue("moved").counts().waiting == 1
