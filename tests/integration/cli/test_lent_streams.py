"""Callers that write their record and read its answer themselves, against a real node."""

import asyncio
import builtins
import gc
import sys
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count, pairwise

import pytest
from logd_client import Admin, App, Consumer, JobFailedError, Producer, TopicPartition, aio
from logd_client import _loan as loan
from logd_client._engine.producer import lender
from logd_client._io_thread import io_thread
from logd_wire.errors import ClosedError, ConfigError, InvalidRecordError, TimeoutError

from tests.support.nodes import RealNode
from tests.support.samples import long_case
from tests.unit.client.facades import comes_true


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with RealNode(tmp_path_factory.mktemp("lent") / "data") as started:
        yield started


@pytest.fixture
def patient(monkeypatch):
    """No loan ends because the machine is slow."""
    for module in (loan, lender):
        monkeypatch.setattr(module, "ANSWER_TIMEOUT_MS", 100_000.0)


#: Long enough for a patient loan.
PATIENT = {"delivery_timeout_ms": 600_000}


def new_topic(server, **options):
    name = uuid.uuid4().hex
    with Admin(server.address) as admin:
        admin.create_topic(name, **{"partitions": 1, **options})
    return name


@pytest.fixture
def topic(server):
    return new_topic(server)


@pytest.fixture
def producer(server):
    made = Producer(server.address, **PATIENT)
    yield made
    made.close(20)


def lender_of(client):
    if isinstance(client, App | aio.App):
        return client._connection.life.use().producer.lender
    return client._life.use().lender


def lend(client, send):
    """Call `send` until the streams are lent, and return the loan."""
    for _ in range(50):
        send()
        if (lent := lender_of(client).loan) is not None:
            return lent
    pytest.fail("nothing is lent")


async def alend(client, send):
    for _ in range(50):
        await send()
        if lender_of(client).loan is not None:
            return
    pytest.fail("nothing is lent")


def stored(server, topic):
    """The values in the log, without those that only led to a loan."""
    place, values = TopicPartition(topic, 0), []
    with Consumer(bootstrap_servers=server.address, auto_offset_reset="earliest") as consumer:
        consumer.assign([place])
        for _ in range(consumer.end_offsets([place])[place]):
            values.append(consumer.getone(timeout=30).value)
    return [value.decode() for value in values if value]


@contextmanager
def io_thread_held():
    entered, released, expired = threading.Event(), threading.Event(), []
    io_thread().call_soon(lambda: entered.set() or released.wait(40) or expired.append(True))
    assert entered.wait(30)
    try:
        yield
        assert not expired
    finally:
        released.set()


@contextmanager
def frozen(server):
    server.freeze()
    try:
        yield
    finally:
        server.thaw()


def test_lone_records_need_no_other_thread(server, patient):
    topic, serialized = new_topic(server, partitions=3), []

    def serialize(value):
        serialized.append(value)
        return value

    with Producer(server.address, value_serializer=serialize, **PATIENT) as producer:
        send = partial(producer.send_and_wait, topic, timeout=20)
        keyed = producer.send(topic, "first", key="k").result()
        lend(producer, send)
        with io_thread_held():
            moving = [send("any").partition for _ in range(6)]
            later = send("later", key="k", headers={"h": "1"}, timestamp=1_700_000_000_000)
        large = send("x" * (loan.VALUE_BYTES_MAX + 1), key="k")
    assert all(one != other for one, other in pairwise(moving))
    assert len(serialized) == 9
    assert later._replace(offset=0, timestamp_ms=0) == keyed._replace(offset=0, timestamp_ms=0)
    assert (large.offset, later.timestamp_ms) == (later.offset + 1, 1_700_000_000_000)
    with Consumer(bootstrap_servers=server.address) as consumer:
        consumer.assign([place := TopicPartition(topic, later.partition)])
        consumer.seek(place, later.offset)
        record = consumer.getone(timeout=30)
    assert (record.key, record.value, list(record.headers)) == (b"k", b"later", [("h", b"1")])


def test_lone_jobs_need_no_other_thread(server, patient):
    with App(server.address, **PATIENT) as app:
        queue = app.queue(uuid.uuid4().hex)
        lend(app, partial(queue.add, "first"))
        with io_thread_held():
            added = [queue.add("job", id="same") for _ in range(2)]
        assert [each.deduplicated for each in added] == [False, True]
        assert added[0].offset == added[1].offset


async def test_asyncio_callers_use_their_own_loop(server, topic, patient):
    async with (
        aio.Producer(server.address, **PATIENT) as producer,
        aio.App(server.address, **PATIENT) as app,
    ):
        queue = app.queue(uuid.uuid4().hex)
        await alend(producer, partial(producer.send_and_wait, topic))
        await alend(app, partial(queue.add, "first"))
        with io_thread_held():
            async with asyncio.timeout(30):
                await asyncio.gather(producer.send_and_wait(topic, "0"), queue.add("job"))
        await asyncio.gather(*(producer.send_and_wait(topic, str(n)) for n in range(1, 20)))
    assert stored(server, topic) == [str(n) for n in range(20)]


async def test_a_record_gets_its_outcome_while_its_loop_is_blocked(server, topic):
    async with aio.Producer(server.address) as producer:
        await alend(producer, partial(producer.send_and_wait, topic))
        call = asyncio.create_task(producer.send_and_wait(topic, "blocked"))
        await asyncio.sleep(0)
        assert comes_true(lambda: lender_of(producer).loan is None, 30)
        assert (await call).topic == topic
    assert stored(server, topic) == ["blocked"]


async def test_a_cancelled_call_leaves_its_record_under_way(server, topic, patient):
    async with aio.Producer(server.address, **PATIENT) as producer:
        await alend(producer, partial(producer.send_and_wait, topic))
        with frozen(server), pytest.raises(TimeoutError, match="outcome unknown"):
            await producer.send_and_wait(topic, "late", timeout=0.01)
        assert comes_true(lambda: lender_of(producer).loan is None, 30)
        await producer.send_and_wait(topic, "next")
    assert stored(server, topic) == ["late", "next"]


def test_a_late_record_stays_ahead_of_the_next_and_is_flushed(server, topic, patient, producer):
    lend(producer, partial(producer.send_and_wait, topic))
    with frozen(server):
        with pytest.raises(TimeoutError, match=r"outcome unknown.* within 0\.01 s"):
            producer.send_and_wait(topic, "late", timeout=0.01)
        with pytest.raises(TimeoutError):
            producer.flush(0.01)
        producer.send(topic, "next")
    producer.flush()
    assert stored(server, topic) == ["late", "next"]
    assert not producer._appender.has_pending()


def test_a_lone_record_does_not_overtake_a_buffered_one(server, topic, patient, producer):
    lend(producer, partial(producer.send_and_wait, topic))
    with io_thread_held():
        producer.send(topic, "buffered")
        with pytest.raises(TimeoutError):
            producer.send_and_wait(topic, "lone", timeout=0.05)
    producer.flush()
    assert stored(server, topic) == ["buffered", "lone"]


def test_a_close_ends_the_wait_of_another_thread(server, topic, patient, producer):
    lent = lend(producer, partial(producer.send_and_wait, topic))
    with frozen(server), ThreadPoolExecutor(1) as pool:
        call = pool.submit(producer.send_and_wait, topic, "unanswered")
        assert comes_true(lambda: lent._pending, 30)
        with pytest.raises(TimeoutError):
            producer.close(0.01)
        assert isinstance(call.exception(30), ClosedError)


def test_a_refusal_is_raised_and_not_logged(server, patient, producer, caplog):
    topic = new_topic(server, config={"cleanup.policy": "compact"})
    lend(producer, partial(producer.send_and_wait, topic, b"", key="k"))
    with pytest.raises(InvalidRecordError):
        producer.send_and_wait(topic, "no key")
    # The I/O thread may read the refusal before the caller comes to wait for it.
    lent = lend(producer, partial(producer.send_and_wait, topic, b"", key="k"))
    record = lender.LoneRecord(0, None, b"no key", ())
    batch = lent.send(producer._appender.topics[topic], None, record)
    with pytest.raises(InvalidRecordError, match="delivery of 1 record"):
        producer.flush()
    assert isinstance(batch.error, InvalidRecordError)
    producer.send_and_wait(topic, "taken", key="k")
    producer.close()
    assert stored(server, topic) == ["taken"]
    assert "delivery of" not in caplog.text


def test_streams_return_when_their_node_ends(server, topic, producer, monkeypatch):
    monkeypatch.setattr(loan, "IDLE_MS", 100_000.0)
    with Producer(server.address) as idle:
        lend(idle, partial(idle.send_and_wait, topic))
        lent = lend(producer, partial(producer.send_and_wait, topic))
        try:
            with io_thread_held():
                server.kill()
                with pytest.raises(TimeoutError):
                    producer.send_and_wait(topic, "again", timeout=0.01)
                assert not lent._pending, "written to a closed connection"
            assert comes_true(lambda: lender_of(idle).loan is None, 30)
        finally:
            server.start()
    producer.flush()
    assert stored(server, topic) == ["again"]


def test_threads_and_other_calls_keep_each_senders_order(server, topic, producer, monkeypatch):
    monkeypatch.setattr(lender, "LONE_CALLS", 1)

    def work(name):
        for number in range(60):
            (producer.send if number % 7 == 6 else producer.send_and_wait)(topic, f"{name}{number}")
            if number % 20 == 10:
                producer.partitions_for(topic)

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(work, "ab"))
    work("c")
    producer.flush()
    values = stored(server, topic)
    for name in "abc":
        assert [each for each in values if each[0] == name] == [f"{name}{n}" for n in range(60)]


def test_a_callback_may_not_wait_on_a_lent_stream_either(server, topic, patient, producer):
    lend(producer, partial(producer.send_and_wait, topic))

    async def on_the_io_thread():
        producer.send_and_wait(topic)

    with pytest.raises(ConfigError, match="may not wait"):
        io_thread().run(on_the_io_thread(), "a callback")


def test_an_override_of_send_sees_every_record(server, topic, patient):
    class Marking(Producer):
        def send(self, topic, value=None, **options):
            return super().send(topic, value and f"marked {value}", **options)

    with Marking(server.address, **PATIENT) as producer:
        lend(producer, partial(producer.send_and_wait, topic))
        producer.send_and_wait(topic, "one")
    assert stored(server, topic) == ["marked one"]


def interrupted(call, point, handler):
    """Run `handler` inside of `call`, at one of the points where Python may run a signal handler.

    Returns whether the call has that many, before it first waits for the I/O thread.
    """
    points, was_reached = count(), []

    def profile(frame, event, _):
        if frame.f_code.co_name in ("run", "wait_for_batches"):
            sys.setprofile(None)
        elif event in ("call", "c_return") and next(points) == point:
            sys.setprofile(None)
            was_reached.append(True)
            handler()

    # What is raised in a finalizer reaches nobody.
    gc.disable()
    sys.setprofile(profile)
    try:
        call()
    finally:
        sys.setprofile(None)
        gc.enable()
    return bool(was_reached)


def is_out(client, lent):
    """The I/O thread may end a loan at any time. The next call then takes a shorter way."""
    return lender_of(client).loan is lent


STRIDES = [7, long_case(1)]


@pytest.mark.parametrize("stride", STRIDES)
def test_a_signal_handler_may_raise_anywhere(server, topic, patient, producer, stride):
    def alarm():
        raised.append(point)
        raise builtins.TimeoutError("an OSError, but not of the socket")

    raised, caught = [], []
    for point in count(0, stride):
        lent = lend(producer, partial(producer.send_and_wait, topic))
        send = partial(producer.send_and_wait, topic, f"{point}?")
        try:
            if not interrupted(send, point, alarm) and is_out(producer, lent):
                break
        except builtins.TimeoutError:
            caught.append(point)
        producer.send_and_wait(topic, f"{point}!", timeout=30)
    assert caught == raised and point > 80
    values = stored(server, topic)
    possible = [f"{each}{mark}" for each in range(0, point + 1, stride) for mark in "?!"][:-1]
    assert values == [each for each in possible if each.endswith("!") or each in values]
    assert not producer._appender.has_pending()


@pytest.mark.parametrize("stride", STRIDES)
def test_a_signal_handler_may_send_a_job_anywhere(server, patient, monkeypatch, stride):
    monkeypatch.setattr(loan, "_STEP_S", 0.001)
    added = []
    with App(server.address, **PATIENT) as app:
        queue = app.queue(uuid.uuid4().hex)

        def add():
            added.append(queue.add("job"))

        for point in count(0, stride):
            lent = lend(app, add)
            if not interrupted(add, point, add) and is_out(app, lent):
                break
        assert point > 80
        assert queue.counts().waiting == len({each.offset for each in added}) == len(added)


@pytest.fixture
def worked(server):
    """The name of a queue whose jobs return their argument, unless that is `never` or `bad`."""
    app, name, released = App(server.address), uuid.uuid4().hex, threading.Event()

    @app.queue(name).task(attempts=1)
    def echo(value=None):
        assert value != "bad"
        return released.wait() if value == "never" else value

    thread = threading.Thread(target=app.run, args=(8,))
    thread.start()
    assert echo.send(1).result(timeout=30) == 1
    yield name
    released.set()
    app.stop()
    thread.join(30)
    app.close()


def finished(app, queue, value):
    """A job that has just ended, and the loan that is out. The node remembers its result."""

    def prepare():
        lent = lend(app, partial(queue.add, "echo"))
        added = queue.add("echo", {"value": value})
        with suppress(JobFailedError):
            added.result()
        return is_out(app, lent) and (added, lent)

    return next(filter(None, (prepare() for _ in range(20))))


def test_results_need_no_other_thread(server, patient, worked):
    with App(server.address, **PATIENT) as app:
        added, _ = finished(app, app.queue(worked), "mine")
        with io_thread_held():
            assert added.result() == added.result(timeout=30) == "mine"
        added, _ = finished(app, app.queue(worked), "bad")
        with io_thread_held(), pytest.raises(JobFailedError, match="AssertionError"):
            added.result()


async def test_asyncio_callers_ask_on_their_own_loop(server, patient, worked):
    async with aio.App(server.address, **PATIENT) as app:
        queue = app.queue(worked)

        async def round_trip():
            added.append(await queue.add("echo", {"value": len(added)}))
            assert await added[-1].result() == len(added) - 1

        added = []
        await alend(app, round_trip)
        with io_thread_held():
            assert await added[-1].result() == len(added) - 1
        waiting = asyncio.create_task((await queue.add("echo", {"value": "never"})).result())
        await asyncio.sleep(0)
        assert lender_of(app).loan._question
        waiting.cancel()
        await round_trip()


def test_a_late_result_is_left_to_the_loop(server, worked):
    with App(server.address) as app:
        queue = app.queue(worked)
        lend(app, partial(queue.add, "echo"))
        added = queue.add("echo", {"value": "never"})
        with pytest.raises(TimeoutError, match=r"within 0\.6 s"):
            added.result(timeout=0.6)
        assert lender_of(app).loan is None
        assert queue.add("echo", {"value": 2}).result() == 2


def test_a_send_does_not_wait_for_another_threads_result(server, patient, worked):
    with ThreadPoolExecutor(1) as pool, App(server.address, **PATIENT) as app:
        queue = app.queue(worked)
        lent = lend(app, partial(queue.add, "echo"))
        waiting = pool.submit(queue.add("echo", {"value": "never"}).result)
        assert comes_true(lambda: lent._question or not is_out(app, lent), 30)
        assert [queue.add("echo", {"value": n}).result() for n in range(5)] == list(range(5))
        app.close()
        assert isinstance(waiting.exception(30), ClosedError)


@pytest.mark.parametrize("stride", STRIDES)
@pytest.mark.parametrize("handler", ["raises", "asks"])
def test_a_signal_may_come_anywhere_in_the_wait_for_a_result(
    server, patient, worked, monkeypatch, *, handler, stride
):
    monkeypatch.setattr(loan, "_STEP_S", 0.001)
    with App(server.address, **PATIENT) as app:
        queue = app.queue(worked)

        def other():
            assert queue.add("echo", {"value": "other"}).result(timeout=30) == "other"

        def alarm():
            raise builtins.TimeoutError

        def ask():
            assert added.result() == point

        for point in count(0, stride):
            added, lent = finished(app, queue, point)
            with suppress(builtins.TimeoutError):
                was_reached = interrupted(ask, point, alarm if handler == "raises" else other)
                if not was_reached and is_out(app, lent):
                    break
                assert handler == "asks" or not was_reached, "the handler's error was swallowed"
            other()
            ask()
        assert point > 40
