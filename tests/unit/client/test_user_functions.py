"""Coroutines and generators as the functions of producers and consumers."""

import asyncio
import contextlib
import inspect
from concurrent.futures import Future

import pytest
from logd_client import ConfigError, SerializationError, TopicPartition
from logd_client._transport.security import Login
from logd_client._user_functions import NotRunError, check_result

from tests.support.lazy_functions import HIDDEN, VISIBLE, each_lazy, lazy, never_runs
from tests.unit.client.facades import comes_true

N1 = "n1:7171"
TP = TopicPartition("t", 0)


@pytest.fixture
def producer(logd):
    logd.cluster.create("t")
    with logd.Producer(N1) as made:
        yield made


def reader(logd, **options):
    consumer = logd.Consumer(bootstrap_servers=N1, auto_offset_reset="earliest", **options)
    consumer.assign([TP])
    return consumer


def test_only_results_that_have_not_started_are_refused():
    async def started():
        plain, awaiting = lazy("generator", "plain")(), lazy("async generator", "plain")()
        next(plain)
        await anext(awaiting)
        for result in (plain, awaiting, Future(), None):
            check_result("f", result)
        assert inspect.getgeneratorstate(plain) == inspect.GEN_SUSPENDED

    asyncio.run(started())
    for function in (*each_lazy(), contextlib.contextmanager(lazy("generator", "plain"))):
        with never_runs(NotRunError):
            check_result("f", function())


@pytest.mark.parametrize("option", ["key_serializer", "value_serializer", "partitioner"])
def test_a_lazy_serializer_or_partitioner_sends_nothing(logd, producer, option):
    for function in each_lazy(forms=VISIBLE):
        with never_runs(ConfigError):
            logd.Producer(N1, **{option: function})
    error = ConfigError if option == "partitioner" else SerializationError
    for function in each_lazy(forms=["decorator"]):
        with logd.Producer(N1, **{option: function}) as refusing, never_runs(error):
            refusing.send("t", b"v", key=b"k")
    assert producer.send_and_wait("t", b"v").offset == 0


def test_send_refuses_a_lazy_callback_also_for_an_open_batch(producer):
    for count, function in enumerate(each_lazy(forms=VISIBLE)):
        with never_runs(ConfigError):
            producer.send("t", b"refused", on_delivery=function)
        sent = producer.send("t", b"v")
        with never_runs(ConfigError):
            producer.send("t", b"refused", on_delivery=function)
        assert sent.result(30).offset == count


def test_a_hidden_lazy_callback_is_logged_and_the_others_are_called(producer, caplog):
    last = Future()
    for function in each_lazy(forms=HIDDEN):
        producer.send("t", b"v", on_delivery=function)
    producer.send("t", b"v", on_delivery=lambda _, metadata: last.set_result(metadata.offset))
    assert last.result(30) == 6
    assert comes_true(lambda: caplog.text.count("NotRunError: on_delivery returned") == 6)


def test_on_partial_is_awaited_or_refused(logd, producer):
    for function in each_lazy():
        with never_runs(ConfigError):
            producer.send_many("t", [b"v", 1], on_partial=function)
    seen = []

    async def send():
        note = lazy("coroutine", "lambda", lambda sent, _: seen.append(len(sent)))
        async with logd.AsyncProducer(N1) as awaiting:
            await awaiting.send_many("t", [b"v", 1], on_partial=note)

    with pytest.raises(SerializationError):
        asyncio.run(send())
    assert seen == [1]


def test_send_many_refuses_a_data_frame_and_takes_the_rows_of_a_query(producer):
    class Rows(list):
        columns = ("name",)

    class DataFrame(Rows):
        shape = (1, 1)

    with pytest.raises(ConfigError, match=r"columns of this DataFrame.*send_dataframe"):
        producer.send_many("t", DataFrame(["name"]))
    assert producer.send_many("t", Rows(["ann"])).result(30)[0].offset == 0


@pytest.mark.parametrize("part", ["key", "value"])
def test_a_deserializer_may_return_a_generator_but_no_coroutine(logd, producer, part):
    option = f"{part}_deserializer"
    producer.send_and_wait("t", b"x", key=b"x")
    for function in each_lazy(["coroutine"], VISIBLE):
        with never_runs(ConfigError):
            reader(logd, **{option: function})
    with reader(logd, **{option: lazy("coroutine", "lambda")}) as consumer:
        with never_runs(SerializationError) as raised:
            consumer.getone(timeout=30)
        assert isinstance(raised.value.__cause__, NotRunError)
        assert option in str(raised.value)
        assert consumer.position(TP) == 0
    with reader(logd, **{option: lazy("generator", "plain", lambda data, _: data)}) as consumer:
        assert list(getattr(consumer.getone(timeout=30), part)) == [b"x"]


def test_a_lazy_password_function_is_refused():
    for function in each_lazy():
        with never_runs(ConfigError):
            asyncio.run(Login("ann", function).renew())


async def test_an_asyncio_application_may_await_what_its_deserializer_returns(
    logd, producer, caplog
):
    async def decode(data):
        return data.decode()

    producer.send_many("t", [b"x", b"y"]).result(30)
    async with logd.AsyncConsumer(
        "t", bootstrap_servers="n1:7171", auto_offset_reset="earliest", value_deserializer=decode
    ) as consumer:
        assert [await record.value async for record in consumer.read_to_end()] == ["x", "y"]
    assert caplog.text.count("only if you await record.value") == 1
