"""The policies of `run` with real threads, for both consumers, and with `database=`."""

import asyncio
import contextlib

import pytest
from logd_client import Breaker, Consumer, Retry, TimeLimitError, aio, on_error
from logd_client.aio import sql as aio_sql

from tests.integration.sql.scenes import effect, effects, until

both_consumers = pytest.mark.parametrize("kind", [Consumer, aio.Consumer], ids=["sync", "aio"])


@pytest.fixture
def run(address, topic, producer):
    """Runs a member of one group to the end of the records a, b and c."""
    for value in "abc":
        producer.send_and_wait(topic, value, key="k")

    def run(handler, kind=Consumer, **options):
        async def awaiting():
            async with consumer, options.get("database", contextlib.nullcontext()):
                await consumer.run(handler, until_end=True, **options)

        consumer = kind(
            topic, bootstrap_servers=address, group_id=topic, auto_offset_reset="earliest"
        )
        if kind is aio.Consumer:
            return asyncio.run(awaiting())
        with consumer:
            return consumer.run(handler, until_end=True, **options)

    return run


@both_consumers
@pytest.mark.parametrize("concurrency", [1, 4])
@pytest.mark.parametrize("is_hidden", [False, True])
def test_a_late_coroutine_is_cancelled_and_retried(run, kind, concurrency, is_hidden):
    cancelled = []

    async def hang(record):
        try:
            await asyncio.Event().wait()
        finally:
            cancelled.append(record.offset)

    handler = (lambda record: hang(record)) if is_hidden else hang  # noqa: PLW0108
    with pytest.raises(TimeLimitError):
        run(handler, kind, concurrency=concurrency, time_limit=0.01, on_error=on_error.retry(1, 0))
    assert cancelled == [0, 0]


@both_consumers
@pytest.mark.parametrize("concurrency", [1, 4])
def test_a_late_function_is_named_and_not_repeated(run, kind, concurrency, caplog):
    calls = []

    def block(record):
        calls.append(record.offset)
        until(lambda: "[0] at offset 0 is past its time limit" in caplog.text)

    with pytest.raises(TimeLimitError, match="not retried"):
        run(block, kind, concurrency=concurrency, time_limit=0.01, on_error=on_error.retry(1, 0))
    assert calls == [0]


def test_a_batch_that_stops_at_its_limit_is_retried(run):
    calls = []

    def block(batch):
        calls.append(batch.records[0].offset)
        until(lambda: not batch.is_running())

    with pytest.raises(TimeLimitError):
        run(None, each_batch=block, time_limit=0.01, on_error=on_error.retry(1, 0))
    assert calls == [0, 0]


def test_a_late_function_is_rolled_back_and_retried(run, db, caplog):
    def block(tx, record):
        effect(tx, record.value.decode())
        until(lambda: "past its time limit" in caplog.text)

    run(block, database=db, time_limit=0.4, on_error=on_error.retry(20, 0))
    assert "TimeLimitError" in caplog.text
    assert effects(db) == ["a", "b", "c"]


def test_a_cancelled_statement_is_its_records_failure(run, db, database_url):
    async def hang(tx, _record):
        await tx.execute("INSERT INTO effects VALUES ('late')")
        if database_url.startswith("postgres"):
            await tx.execute("SELECT pg_sleep(600)")
        await asyncio.Event().wait()

    database = aio_sql.Database(database_url)
    run(hang, aio.Consumer, database=database, time_limit=0.05, on_error=on_error.skip())
    assert effects(db) == []


def test_retries_and_failed_trials_leave_nothing_in_the_database(run, db, caplog):
    errors = [Retry(after=0, counts=False), *[ConnectionError()] * 4]

    def handle(tx, record):
        effect(tx, record.value.decode())
        if errors:
            raise errors.pop(0)

    breaker = Breaker(window=1, cooldown=0.01)
    run(handle, database=db, breaker=breaker, on_error=on_error.retry(1, 0))
    assert (effects(db), caplog.text.count("breaker opens")) == (["a", "b", "c"], 4)


def test_the_end_is_reached_from_the_databases_offset_and_not_the_groups(run, db, topic, producer):
    def handle(tx, record):
        effect(tx, record.value.decode())

    run(handle, database=db)
    producer.send_and_wait(topic, "d")
    run(print)
    run(handle, database=db)
    assert effects(db) == ["a", "b", "c", "d"]


@pytest.mark.parametrize("is_raised", [False, True])
def test_a_dead_letter_topic_with_a_lower_limit_is_named(admin, address, topic, caplog, is_raised):
    large = {"max.message.bytes": 4_000_000}
    admin.create_topic(f"{topic}.large", partitions=1, config=large)
    admin.create_topic(f"{topic}.dead", partitions=1, config=large if is_raised else {})
    with Consumer(topic, f"{topic}.large", bootstrap_servers=address, group_id=topic) as consumer:
        consumer.wakeup()
        consumer.run(print, on_error=on_error.dead_letter(f"{topic}.dead"))
    advice = f"logd topic alter {topic}.dead -c max.message.bytes=4000000"
    assert (advice in caplog.text) != is_raised
