"""PostgreSQL's isolation levels and modes, and what follows a serialization failure."""

import asyncio
import contextlib
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import psycopg
import pytest
from logd_client import App, ConfigError, Producer, on_error
from logd_client._core.job_policy import Policy
from logd_client._sql import positions
from logd_client._sql.modes import finish
from logd_client.aio import sql as aio
from logd_client.sql import Database, DatabaseError, Outbox, idempotent
from psycopg import IsolationLevel
from psycopg.errors import ReadOnlySqlTransaction, SerializationFailure

from tests.integration.sql.scenes import (
    effect,
    effects,
    query,
    relaying,
    until,
    values,
)
from tests.integration.sql.test_consuming import member, run_until, running

MODES = "SELECT " + ", ".join(
    f"current_setting('transaction_{each}')" for each in ("isolation", "read_only", "deferrable")
)
CONFLICT = "DO $$ BEGIN RAISE serialization_failure; END $$"
WAYS = ["in a statement", "at the commit", "caught", "replaced", "wrapped"]


def connector(url, level=IsolationLevel.SERIALIZABLE, **modes):
    def connect():
        connection = psycopg.connect(url)
        for name, value in {"isolation_level": level, **modes}.items():
            setattr(connection, name, value)
        return connection

    return connect


@pytest.fixture
def url(postgres):
    return postgres.new_schema()


@pytest.fixture
def db(url):
    with Database(connector(url)) as database:
        query(database, "CREATE TABLE effects (what TEXT); CREATE TABLE counter AS SELECT 0 AS n")
        yield database


def losing_once(db, way):
    """A handler whose first transaction loses against another one, and the list of its calls."""
    calls, update = [], "UPDATE counter SET n = n + 1"

    def handle(tx, item):
        calls.append(item)
        tx.execute("SELECT n FROM counter")
        effect(tx, "done")
        if len(calls) > 1:
            return
        query(db, f"SELECT * FROM effects; {update}")
        try:
            if way != "at the commit":
                (tx.connection if way == "wrapped" else tx).execute(update)
        except SerializationFailure as error:
            if way == "in a statement":
                raise
            if way != "caught":
                raise KeyError from (error if way == "wrapped" else None)

    return handle, calls


async def test_a_transaction_has_the_modes_of_its_connection(postgres, pooler):
    async def connect():
        connection = await psycopg.AsyncConnection.connect(url)
        await connection.set_isolation_level(IsolationLevel.SERIALIZABLE)
        await connection.set_read_only(True)
        await connection.set_deferrable(True)
        return connection

    direct = postgres.new_database()
    for url in (direct, pooler(direct)):
        blocking = connector(url, read_only=True, deferrable=True)
        with Database(blocking) as db:
            assert query(db, MODES) == [("serializable", "on", "on")]
        for function in (blocking, connect):
            async with aio.Database(function) as db, db.transaction() as tx:
                assert await (await tx.execute(MODES)).fetchone() == ("serializable", "on", "on")


def test_a_write_that_the_application_has_forbidden_is_no_outage(url, address, topic, producer):
    producer.send_and_wait(topic, "a")
    with Database(connector(url, read_only=True)) as db:
        with pytest.raises(ReadOnlySqlTransaction):
            query(db, "DELETE FROM logd_keys")
        with pytest.raises(DatabaseError, match="does not set read_only"):
            run_until(1, member(address, topic), db, on_error=on_error.skip())


def test_a_conflict_in_a_statement_of_logd_is_the_drivers_error(db):
    once = idempotent(db, str, name="once")(effect)
    with pytest.raises(SerializationFailure), db.transaction() as tx:
        tx.execute("SELECT 1")
        once("a")
        once(tx, "a")
    assert effects(db) == ["a"]


@pytest.mark.parametrize("way", WAYS)
def test_run_repeats_a_transaction(db, address, topic, producer, way):
    handle, calls = losing_once(db, way)
    producer.send_and_wait(topic, "a")
    with running(member(address, topic), db, handle) as run:
        until(lambda: run.done() or len(calls) == 2)
    assert effects(db) == ["done"]


@pytest.mark.parametrize("way", WAYS)
def test_an_idempotent_function_is_repeated(db, way):
    handle, calls = losing_once(db, way)
    idempotent(db, str, name="once")(handle)("a")
    assert (calls, effects(db)) == (["a", "a"], ["done"])


def test_an_idempotent_function_gets_no_used_iterator(db):
    handle, _ = losing_once(db, "at the commit")
    with pytest.raises(SerializationFailure):
        idempotent(db, str, name="once")(handle)(iter("ab"))


async def test_repeating_ends_with_the_timeout(url):
    calls = []
    async with aio.Database(url, timeout=0.01) as db:
        with pytest.raises(SerializationFailure):
            await aio.idempotent(db, str, name="once")(
                lambda tx, it: calls.append(it) or tx.execute(CONFLICT)
            )(1)
    assert len(calls) > 1


@pytest.mark.parametrize("way", ["replaced", "at the commit"])
def test_a_task_without_attempts_runs_again(db, address, logd_prefix, way):
    handle, calls = losing_once(db, way)
    with ThreadPoolExecutor(1) as threads, App(address) as app:

        @app.queue(f"{logd_prefix}q").task
        def work():
            with db.transaction() as tx:
                handle(tx, "a")

        threads.submit(app.run)
        try:
            work.send().result(timeout=60)
        finally:
            app.stop()
    assert (calls, effects(db)) == (["a", "a"], ["done"])


def test_a_job_that_must_not_start_twice_fails(db):
    with pytest.raises(SerializationFailure) as raised:
        query(db, CONFLICT)
    arguments = SimpleNamespace(failures=0, losses=0), raised.value, random.Random(0)
    assert Policy(deliveries_max=1).answer(*arguments).reason == "attempts"
    assert Policy(deliveries_max=2).answer(*arguments).counts is False


@pytest.mark.parametrize("options", [{}, {"concurrency": 2}], ids=str)
def test_a_conflict_uses_no_attempt_of_a_plain_consumer(db, address, topic, producer, options):
    statements = [CONFLICT, CONFLICT, "SELECT 1 / 0", "INSERT INTO effects VALUES ('a')"]
    producer.send_and_wait(topic, "a")
    consumer, policy = member(address, topic), on_error.retry(1, 0)
    with running(
        consumer, None, lambda _: query(db, statements.pop(0)), on_error=policy, **options
    ) as run:
        until(lambda: run.done() or effects(db))
    assert not statements


def test_the_offsets_of_two_partitions_do_not_conflict(db):
    for _ in range(2):
        with db.transaction() as first, db.transaction() as second:
            for partition, tx in enumerate((first, second)):
                key = positions.RowKey("group", "id", partition)
                assert finish(positions.lock(tx._link(), key, "t", -1))
        query(db, "ANALYZE logd_offsets")


@pytest.mark.parametrize("is_pooled", [False, True])
@pytest.mark.parametrize("level", ["repeatable read", "serializable"])
def test_tables_keys_order_and_offsets_hold(postgres, pooler, address, topic, *, level, is_pooled):
    url, together = postgres.new_database(), threading.Barrier(4)
    with psycopg.connect(url) as setup:
        setup.execute("CREATE TABLE effects (what TEXT); CREATE TABLE counter AS SELECT 0 AS n")
        name = setup.info.dbname
        setup.execute(f"ALTER DATABASE {name} SET default_transaction_isolation = '{level}'")
    with Database(pooler(url) if is_pooled else url) as db:

        @idempotent(db, str, name="count")
        def count(tx, _key):
            [(seen,)] = tx.execute("SELECT n FROM counter")
            tx.execute("UPDATE counter SET n = %s", (seen + 1,))
            Outbox(db).add(tx, topic, f"{seen:02}")

        def deliver(number):
            together.wait()
            for key in range(number % 2, 20, 2):
                count(key)

        with relaying(Outbox(db), address) as relay, ThreadPoolExecutor(4) as threads:
            list(threads.map(deliver, range(4)))
            until(lambda: relay.done() or not Outbox(db).pending())
        with running(member(address, topic), db) as run:
            until(lambda: run.done() or len(effects(db)) >= 20)
        assert effects(db) == values(address, topic) == [f"{each:02}" for each in range(20)]


def test_logds_own_transactions_read_committed_rows(url):
    async def level():
        async with db._pool.transaction() as link:
            return (await link.run(MODES)).rows[0][0]

    with Database(url) as db:
        query(db, "SET default_transaction_isolation = serializable")
        assert (query(db, MODES)[0][0], finish(level())) == ("serializable", "read committed")


def test_a_joined_snapshot_may_be_older_than_the_tables(url):
    with Database(url) as db:
        with connector(url)() as connection:
            connection.execute("SELECT 1")
            Outbox(db).add(connection, "t", "a")
        assert Outbox(db).pending() == 1


def test_a_relay_refuses_a_serializer_that_it_would_not_use(db, address, topic):
    producer = Producer(address, value_serializer=bytes)
    with producer, pytest.raises(ConfigError, match="value_serializer"):
        Outbox(db, topic).relay(producer)


async def test_windows_loop_gets_a_blocking_connection_that_can_be_cancelled(db, url, monkeypatch):
    async def wait():
        async with other.transaction() as tx:
            assert isinstance(tx.connection, psycopg.Connection)
            await tx.execute("INSERT INTO effects VALUES ('lost'); SELECT pg_sleep(3600)")

    monkeypatch.setattr(asyncio, "ProactorEventLoop", asyncio.AbstractEventLoop, raising=False)
    sleeping = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    async with aio.Database(url, max_connections=1) as other:
        task = asyncio.create_task(wait())
        await asyncio.to_thread(until, lambda: task.done() or query(db, sleeping))
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        async with other.transaction() as tx:
            await tx.execute("INSERT INTO effects VALUES ('kept')")
    assert effects(db) == ["kept"]


async def test_windows_loop_refuses_an_async_connection_with_a_way_out(url, monkeypatch):
    monkeypatch.setattr(asyncio, "ProactorEventLoop", asyncio.AbstractEventLoop, raising=False)
    monkeypatch.setattr(psycopg.connection_async, "sys", SimpleNamespace(platform="win32"))
    with pytest.raises(ConfigError, match="pass a URL"):
        await aio.Outbox(aio.Database(lambda: psycopg.AsyncConnection.connect(url))).pending()
