"""A stop is no failure of a record or a job, and a close finishes its work.

The clock is virtual, so it would stand still if a wait in a cancelled scope kept the loop busy.
"""

import asyncio
import contextlib
import signal
import sys

import anyio
import pytest
from logd_client import ClosedError, on_error

from tests.integration.jobs.scenes import now
from tests.integration.transactions.client_scenes import committed, fill, in_memory, member, values

DEAD = on_error.dead_letter("dead")


async def cancel_task(work, is_busy):
    task = asyncio.create_task(work())
    await is_busy.wait()
    task.cancel()
    await asyncio.wait([task])
    assert task.cancelled()


async def cancel_scope(work, is_busy):
    async def cancel():
        await is_busy.wait()
        scope.cancel()

    with anyio.CancelScope() as scope:
        cancelling = asyncio.create_task(cancel())
        await work()
    await cancelling
    assert scope.cancelled_caught


every_cancel = pytest.mark.parametrize("cancel", [cancel_task, cancel_scope])


async def hang(is_busy):
    is_busy.set()
    await asyncio.Event().wait()


async def hang_and_raise(is_busy):
    try:
        await hang(is_busy)
    finally:
        raise TimeoutError("the cleanup has failed")


async def hang_and_raise_later(is_busy):
    with contextlib.suppress(asyncio.CancelledError):
        await hang(is_busy)
    raise ValueError("the cleanup has failed")


async def hang_in_a_group(is_busy):
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(hang_and_raise(is_busy))


def cut(cluster):
    cluster.network.interceptor = lambda connection, *_: connection.client.startswith("producer")


def mend(cluster):
    cluster.network.interceptor = lambda *_: False


async def cut_off_producer(cluster, **options):
    """It holds three records that it cannot send."""
    await fill(cluster, 0)
    producer = cluster.producer(**options)
    await producer.partitions_for("out")
    cut(cluster)
    return producer, await producer.send_many("out", ["0", "1", "2"])


# ---- handlers ------------------------------------------------------------------------------------


@every_cancel
@pytest.mark.parametrize(
    ("way", "hanging"),
    [
        *(("records", each) for each in (hang_and_raise, hang_and_raise_later, hang_in_a_group)),
        *((way, hang_and_raise) for way in ("concurrent", "transaction", "timed")),
    ],
)
@in_memory
async def test_an_error_of_a_cleanup_is_no_failure_of_the_record(
    cluster, cancel, way, hanging, caplog
):
    await fill(cluster, 2)
    is_busy = asyncio.Event()
    options = {
        "concurrent": {"concurrency": 2},
        "transaction": {"producer": cluster.producer(transactional_id="t")},
        "timed": {"time_limit": 60},
    }.get(way, {})

    async def work():
        async with member(cluster) as consumer:
            await consumer.run(
                lambda record: hanging(is_busy) if record.offset else None, on_error=DEAD, **options
            )

    await cancel(work, is_busy)
    assert await values(cluster, "dead") == []
    assert await committed(cluster) == (0 if way == "transaction" else 1)
    assert "the cleanup has failed" in caplog.text


@in_memory
async def test_the_timeout_of_a_stop_fails_no_record_of_a_transaction(cluster):
    await fill(cluster, 1)
    consumer, producer = member(cluster), cluster.producer(transactional_id="t")

    async def handle(_record):
        consumer.wakeup()
        await hang_and_raise(asyncio.Event())

    await consumer.run(handle, producer=producer, on_error=on_error.stop(), stop_timeout=1)
    assert await committed(cluster) == 0


async def fail_in_a_group():
    async def fail():
        raise ValueError

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(fail())


async def time_out_without_uncancel():
    asyncio.get_running_loop().call_later(0.1, asyncio.current_task().cancel)
    try:
        await asyncio.sleep(1)
    except asyncio.CancelledError:
        raise TimeoutError from None


async def time_out_by_a_watchdog():
    async def watch(task):
        await asyncio.sleep(0.1)
        task.cancel()

    watchdog = asyncio.create_task(watch(asyncio.current_task()))
    try:
        await asyncio.sleep(1)
    except asyncio.CancelledError:
        raise TimeoutError from None
    finally:
        watchdog.cancel()


async def time_out_with_a_failing_cleanup():
    async with asyncio.timeout(0.1):
        await hang_and_raise(asyncio.Event())


async def refuse_an_exit():
    try:
        sys.exit(2)
    except SystemExit:
        raise ValueError("bad arguments") from None


@pytest.mark.parametrize(
    "fail",
    [
        fail_in_a_group,
        time_out_without_uncancel,
        time_out_by_a_watchdog,
        time_out_with_a_failing_cleanup,
        refuse_an_exit,
    ],
)
@in_memory
async def test_what_a_handler_cancels_itself_is_no_stop(cluster, fail):
    await fill(cluster, 2)
    async with member(cluster) as consumer:
        await consumer.run(lambda _: fail(), on_error=DEAD)
    assert await values(cluster, "dead") == [0, 1]
    assert asyncio.current_task().cancelling() == 0


@pytest.mark.parametrize("concurrency", [1, 2])
@in_memory
async def test_the_exit_of_a_signal_handler_passes_a_failing_cleanup(cluster, concurrency):
    await fill(cluster, 1)

    async def handle(_record):
        try:
            signal.raise_signal(signal.SIGTERM)
        finally:
            raise ValueError

    before = signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        with pytest.raises(SystemExit):
            await member(cluster).run(handle, on_error=DEAD, concurrency=concurrency)
    finally:
        signal.signal(signal.SIGTERM, before)
    assert await values(cluster, "dead") == []


@pytest.mark.parametrize("is_transactional", [False, True])
@pytest.mark.parametrize(("policy", "raised"), [(None, EOFError), (DEAD, KeyboardInterrupt)])
@in_memory
async def test_a_handler_may_replace_ctrl_c_where_its_error_ends_the_run(
    cluster, policy, raised, is_transactional
):
    await fill(cluster, 1)
    producer = cluster.producer(transactional_id="t") if is_transactional else None

    def prompt(_record):
        try:
            raise KeyboardInterrupt
        except KeyboardInterrupt:
            raise EOFError from None

    async with member(cluster) as consumer:
        with pytest.raises((EOFError, KeyboardInterrupt)) as caught:
            await consumer.run(prompt, on_error=policy, producer=producer)
    assert caught.type is raised
    assert await committed(cluster) == 0


@in_memory
async def test_a_run_that_follows_ctrl_c_still_has_failures(cluster):
    await fill(cluster, 1)
    try:
        raise KeyboardInterrupt
    except KeyboardInterrupt:
        await member(cluster).run(lambda _: 1 / 0, on_error=DEAD)
    assert await values(cluster, "dead") == [0]


@pytest.mark.parametrize("stop", ["task", "scope", "timeout", "close"])
@in_memory
async def test_an_error_of_a_cleanup_is_no_attempt_of_the_job(cluster, stop):
    app, is_busy, heard = cluster.app(), asyncio.Event(), []
    queue = app.queue("q")
    queue.on_error(lambda _job, error: heard.append(error))

    @queue.task(attempts=1)
    async def once():
        if not is_busy.is_set():
            await hang_and_raise(is_busy)

    @app.on_stop
    async def release():
        await asyncio.sleep(0.5)
        heard.append("released")

    await once.send()
    if cancel := {"task": cancel_task, "scope": cancel_scope}.get(stop):
        await cancel(app.run, is_busy)
    else:
        running = asyncio.create_task(app.run(stop_timeout=1))
        await is_busy.wait()
        app.stop() if stop == "timeout" else await app.close()
        await running
    assert heard == ["released"]
    counts = await cluster.app().queue("q").counts()
    assert (counts.waiting, counts.leased, counts.failed) == (1, 0, 0)


@in_memory
async def test_a_worker_works_in_a_task_that_was_cancelled_before(cluster):
    app = cluster.app()

    @app.queue("q").task
    def last():
        app.stop()

    await last.send()
    with contextlib.suppress(TimeoutError):
        await time_out_without_uncancel()
    await app.run()
    assert (await app.queue("q").counts()).waiting == 0


# ---- closes --------------------------------------------------------------------------------------


@every_cancel
@in_memory
async def test_a_cancelled_consumer_waits_for_sends_tells_its_listener_and_leaves(cluster, cancel):
    await fill(cluster, 2)
    producer, is_busy, heard = cluster.producer(linger_ms=500), asyncio.Event(), []

    async def revoked(partitions):
        await asyncio.sleep(1)
        heard.extend(partitions)

    async def handle(record):
        await (hang(is_busy) if record.offset else producer.send("out", "0"))

    async def work():
        async with member(cluster) as consumer:
            consumer.subscribe(["in"], on_revoke=revoked)
            await consumer.run(handle)

    await cancel(work, is_busy)
    assert len(heard) == 1
    assert not (await cluster.admin().describe_group("g")).members
    assert await committed(cluster) == 1


@every_cancel
@in_memory
async def test_a_cancelled_transaction_is_aborted_at_the_end_of_its_block(cluster, cancel):
    await fill(cluster, 0)
    producer, is_busy = cluster.producer(transactional_id="t"), asyncio.Event()

    async def work():
        async with producer.transaction():
            await producer.send_and_wait("out", "0")
            cut(cluster)
            await hang(is_busy)

    began_s = now()
    await cancel(work, is_busy)
    assert 5 <= now() - began_s < 7, "the block waits that long for the answer to its abort"


@in_memory
async def test_a_close_in_a_cancelled_scope_waits_out_a_short_outage(cluster, caplog):
    producer, sent = await cut_off_producer(cluster, request_timeout_ms=1_000)
    asyncio.get_running_loop().call_later(4, mend, cluster)
    with anyio.CancelScope() as scope:
        scope.cancel()
        await producer.close()
    assert sent.done()
    assert await values(cluster) == [0, 1, 2]
    assert "interrupted" not in caplog.text


@in_memory
async def test_a_close_in_a_cancelled_scope_is_bounded_and_names_its_loss(cluster, caplog):
    producer, sent = await cut_off_producer(cluster)
    began_s = now()
    with anyio.CancelScope() as scope:
        scope.cancel()
        await producer.close()
    assert 10 <= now() - began_s <= 11.1
    assert "closing the producer was interrupted" in caplog.text
    with pytest.raises(ClosedError):
        await sent
    assert now() - began_s < 21
    assert "gives up on 3 unacknowledged records for out" in caplog.text


@pytest.mark.parametrize("library", ["asyncio", "anyio"])
@in_memory
async def test_a_timeout_around_a_close_holds_and_the_flush_goes_on(cluster, library):
    producer, sent = await cut_off_producer(cluster, request_timeout_ms=1_000)
    began_s = now()
    with pytest.raises(TimeoutError):
        if library == "asyncio":
            await asyncio.wait_for(producer.close(), 2)
        else:
            with anyio.fail_after(2):
                await producer.close()
    assert now() - began_s <= 3.1
    mend(cluster)
    await producer.close()
    assert sent.done()
    assert await values(cluster) == [0, 1, 2]


@in_memory
async def test_a_cancellation_that_comes_while_the_task_runs_waits_for_its_close(cluster):
    producer, sent = await cut_off_producer(cluster, request_timeout_ms=1_000)
    asyncio.get_running_loop().call_later(4, mend, cluster)

    async def work():
        async with producer:
            asyncio.current_task().cancel()

    task = asyncio.create_task(work())
    await asyncio.wait([task])
    assert (task.cancelled(), task.cancelling(), sent.done()) == (True, 1, True)
    assert await values(cluster) == [0, 1, 2]


@pytest.mark.parametrize("kind", ["admin", "app"])
@in_memory
async def test_a_block_in_a_cancelled_scope_ends_with_its_connections_closed(cluster, kind):
    before = set(cluster.network.connections())
    with anyio.CancelScope() as scope:
        async with getattr(cluster, kind)() as client:
            await (client.list_topics() if kind == "admin" else client.queue("q").add("task"))
            life = client._life if kind == "admin" else client._connection.life
            assert set(cluster.network.connections()) - before
            scope.cancel()
    assert life.closing.done()


@in_memory
async def test_the_close_of_an_event_stream_may_be_awaited(cluster):
    queue = cluster.app().queue("q")
    first, second = queue.events(), queue.events()
    first.close()
    await asyncio.create_task(second.close())
    assert (first.ended, second.ended) == (True, True)
