"""A record counts as handled only if it was: kinds of handlers, failed batches, and policies."""

from __future__ import annotations

import asyncio
import json

import pytest
from logd_client import Fail, on_error
from logd_wire.errors import ConfigError, NetworkError

from tests.unit.client.facades import DEFAULTS
from tests.unit.client.test_concurrent_run import ONE, fill, hidden

pytestmark = pytest.mark.usefixtures("group")
BRIEF = {**DEFAULTS, "consumer_timeout_ms": 30}


def generator(_):
    yield


async def async_generator(_):
    yield


@pytest.mark.parametrize("argument", ["each_record", "each_batch"])
def test_the_synchronous_consumer_runs_coroutines_on_one_loop(logd, group, argument):
    fill(logd, "abc")
    loops = []

    async def handle(_):
        await asyncio.sleep(0)
        loops.append(asyncio.get_running_loop())

    with logd.Consumer("one", **BRIEF) as consumer:
        consumer.run(**{argument: hidden(handle)}, max_records=1)
    assert loops == [loops[0]] * 3 and loops[0].is_closed()
    assert group.committed == {ONE: 3}


@pytest.mark.parametrize(
    "handler", [generator, async_generator, hidden(generator), hidden(async_generator)]
)
@pytest.mark.parametrize(
    ("argument", "concurrency"), [("each_record", 1), ("each_record", 4), ("each_batch", 1)]
)
async def test_a_generator_ends_the_run_whatever_the_policy(
    logd, group, handler, argument, concurrency
):
    fill(logd, "abc")
    options = {argument: handler, "concurrency": concurrency, "on_error": on_error.skip()}
    with logd.Consumer("one", **DEFAULTS) as consumer, pytest.raises(ConfigError, match="yield"):
        consumer.run(**options)
    async with logd.AsyncConsumer("one", **DEFAULTS) as consumer:
        with pytest.raises(ConfigError, match="yield"):
            await consumer.run(**options)
    assert not group.committed.get(ONE)


async def test_coroutines_that_the_synchronous_consumer_cannot_run_are_refused(logd, group):
    fill(logd, "abc")
    with logd.Consumer("one", **DEFAULTS) as consumer:
        with pytest.raises(ConfigError, match=r"aio\.Consumer"):
            consumer.run(lambda _: asyncio.sleep(0), on_error=on_error.skip())
        with pytest.raises(ConfigError, match="on_assign is an `async def`"):
            consumer.subscribe(["one"], on_assign=asyncio.sleep)
    with logd.Consumer(**DEFAULTS) as consumer:
        consumer.subscribe(["one"], on_assign=lambda _: asyncio.sleep(0))
        with pytest.raises(ConfigError, match="listener returned the coroutine"):
            consumer.getone()
    assert not group.committed.get(ONE)


@pytest.mark.parametrize("bad", [{0}, {150}, {199}, {7, 8, 120}])
@pytest.mark.parametrize("chunk", [1, 64, 200])
@pytest.mark.parametrize("retries", [False, True])
def test_a_failed_batch_drops_only_its_bad_records(logd, group, bad, chunk, retries):
    fill(logd, "a" * 200)
    logd.cluster.create("dead")
    stored, calls, policy = [], [], on_error.dead_letter("dead")

    def store(batch):
        calls.append(len(batch))
        for begin in range(0, len(batch), chunk):
            offsets = [record.offset for record in batch.records[begin : begin + chunk]]
            assert bad.isdisjoint(offsets)
            stored.extend(offsets)
            batch.resolve(offsets[-1])

    with logd.Consumer("one", **BRIEF) as consumer:
        consumer.run(
            each_batch=store, on_error=on_error.retry(2, 0, then=policy) if retries else policy
        )
    assert stored == [offset for offset in range(200) if offset not in bad]
    assert group.committed == {ONE: 200} and len(calls) < 60
    with logd.Consumer("dead", **{**DEFAULTS, "group_id": None}) as dead:
        letters = [dict(record.headers) for record in dead.read_to_end()]
    assert [int(each["logd-dlq-offset"]) for each in letters] == sorted(bad)
    assert {each["logd-dlq-attempts"] for each in letters} == {b"3" if retries else b"1"}


def test_policies_choose_by_exception_and_fail_skips_retries(logd, group):
    errors = [KeyError(), IndexError(), Fail("hopeless"), OSError(), None, RuntimeError()]
    fill(logd, "a" * 6, [b"0", b"1", b"2", b"3", b"{", b"5"])
    calls, seen = [], []

    class Own:
        def decide(self, failures, error):
            seen.append(type(error.__cause__))
            return on_error.Skip()

    def handle(record):
        calls.append(record.value)
        raise errors[record.value]

    policy = on_error.by_exception(
        {
            LookupError: on_error.skip(),
            (IndexError, Fail, OSError): on_error.retry(1, 0, then=on_error.skip()),
            json.JSONDecodeError: Own(),
        }
    )
    consumer = logd.Consumer("one", **DEFAULTS, value_deserializer=json.loads)
    with consumer, pytest.raises(RuntimeError):
        consumer.run(handle, on_error=policy)
    assert (calls, seen) == ([0, 1, 1, 2, 3, 3, 5], [json.JSONDecodeError])
    assert group.committed == {ONE: 5}


@pytest.mark.parametrize(
    "policies",
    [[], {"KeyError": on_error.skip()}, {KeyError: on_error.skip}, {Exception: on_error.skip()}],
)
def test_a_table_of_policies_is_checked(policies):
    with pytest.raises(ConfigError):
        on_error.by_exception(policies, otherwise=on_error.stop())


def test_an_outage_of_the_schema_registry_drops_no_record(logd):
    fill(logd, "aa")
    outage, seen = [NetworkError("the schema registry failed")], []

    def decode(data):
        if outage:
            raise outage.pop()
        return data

    with logd.Consumer("one", **BRIEF, value_deserializer=decode) as consumer:
        consumer.run(lambda record: seen.append(record.offset), on_error=on_error.skip())
    assert seen == [0, 1]
