"""Transactions, URLs and `idempotent`, which need no node."""

import asyncio
import gc
import sqlite3
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from logd_client import ClosedError, ConfigError, Record
from logd_client.aio import sql as aio
from logd_client.sql import Database, DatabaseUnavailableError, idempotent
from logd_wire.errors import TransactionAbortedError, TransactionStateError

from tests.integration.sql.scenes import effect, effects, query, until

RECORD = Record("t", 0, 5, b"ann", b"10", (), 1_000)


def test_a_block_commits_and_an_exception_rolls_back(db):
    with db.transaction() as tx:
        effect(tx, "kept")
    with pytest.raises(KeyError), db.transaction() as tx:
        effect(tx, "lost")
        raise KeyError
    assert effects(db) == ["kept"]
    with pytest.raises(TransactionStateError, match="has ended"):
        effect(tx, "late")
    db.close()
    with pytest.raises(ClosedError):
        effects(db)


def test_placeholders_are_the_same_with_each_database(db):
    with db.transaction() as tx:
        tx.executemany("INSERT INTO effects VALUES (%s)", [("5%s",), ("'; --",)])
        tx.execute("SELECT what FROM effects WHERE what LIKE '5%%' AND what != %(a)s", {"a": "x"})
        assert (tx.fetchone(), tx.fetchone()) == (("5%s",), None)
        assert list(tx.execute("SELECT 7 %% %s, '%%'", (4,))) == [(3, "%")]
        assert tx.execute("DELETE FROM effects WHERE what LIKE '%'").rowcount == 2


def test_a_commit_that_would_only_roll_back_raises(postgres):
    with Database(postgres.new_schema()) as db, pytest.raises(TransactionAbortedError):  # noqa: SIM117
        with db.transaction() as tx, pytest.raises(psycopg.errors.DivisionByZero):
            tx.execute("SELECT 1 / 0")


def test_a_nested_transaction_of_sqlite_is_refused_at_once():
    with Database("sqlite://") as db, db.transaction(), pytest.raises(TransactionStateError):
        query(db, "SELECT 1")


def test_concurrent_starters_all_find_the_tables(database_url):
    together = threading.Barrier(4)

    def start(_):
        with Database(database_url) as db:
            together.wait()
            return query(db, "SELECT count(*) FROM logd_keys")

    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(start, range(4))) == [[(0,)]] * 4


@pytest.mark.filterwarnings("ignore:unclosed database:ResourceWarning")
def test_a_function_connects_in_any_thread(tmp_path):
    with Database(lambda: sqlite3.connect(tmp_path / "a.db")) as db, ThreadPoolExecutor(1) as other:
        query(db, "CREATE TABLE effects (what TEXT)")
        other.submit(query, db, "INSERT INTO effects VALUES (%s)", ("a",)).result()
        assert effects(db) == ["a"]
    # sqlite3 lets no other thread close a connection, and from Python 3.13 on it warns of that.
    gc.collect()


@pytest.mark.parametrize(
    "url",
    [
        "postgresql://ann:hunter2%zz@127.0.0.1/shop",
        "postgresql://ann:a@hunter2@127.0.0.1/shop",
        "postgresql://ann:hunter2/a@127.0.0.1/shop",
        "postgresql://ann:hunter2",
        "postgresql://127.0.0.1/shop?password=a&hunter2",
        "mysql://ann:hunter2@127.0.0.1/shop",
        "sqlite://ann:hunter2@127.0.0.1/shop",
        "password=hunter2",
    ],
)
def test_a_bad_url_is_refused_without_its_password(url):
    with pytest.raises(ConfigError) as refused:
        Database(url)
    assert "hunter2" not in "".join(traceback.format_exception(refused.value))


def test_a_refused_login_is_typed_and_hides_the_password(postgres):
    db = Database(postgres.url().replace(postgres.password, "hunter" + "2"))
    with pytest.raises(DatabaseUnavailableError, match="authentication failed") as refused:
        query(db, "SELECT 1")
    assert "hunter2" not in "".join(traceback.format_exception(refused.value)) + repr(db)


def test_a_credit_that_is_delivered_twice_is_20_without_the_helper_and_10_with_it(db):
    query(db, "CREATE TABLE accounts AS SELECT 0 AS naive, 0 AS helped")

    @idempotent(db, name="credit")
    def credit(tx, record):
        tx.execute("UPDATE accounts SET helped = helped + %s", (int(record.value),))
        return "credited"

    for expected in ("credited", None):
        query(db, "UPDATE accounts SET naive = naive + %s", (int(RECORD.value),))
        assert credit(RECORD) == expected
    assert query(db, "SELECT * FROM accounts") == [(20, 10)]
    assert credit(RECORD._replace(timestamp_ms=2_000)) == "credited"


def run_concurrent_duplicates(db):
    calls, together = [], threading.Barrier(4)
    once = idempotent(db, key=lambda record: record.key, name="once")(
        lambda tx, it: calls.append(it)
    )

    def deliver(_):
        together.wait()
        once(RECORD)

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(deliver, range(4)))
    return calls


def test_concurrent_duplicates_run_the_body_once(db):
    assert run_concurrent_duplicates(db) == [RECORD]


def test_a_database_in_memory_serves_too():
    with Database("sqlite://") as db:
        assert run_concurrent_duplicates(db) == [RECORD]


def test_a_failed_call_frees_its_key_also_in_a_transaction_that_commits(db):
    @idempotent(db, key=lambda what, fails: what, name="apply")
    def apply(tx, what, fails):
        effect(tx, what)
        if fails:
            raise KeyError

    with pytest.raises(KeyError):
        apply("a", True)
    with db.transaction() as tx, pytest.raises(KeyError):
        apply(tx, "a", True)
    apply("a", False)
    assert effects(db) == ["a"]


def test_keys_count_within_their_name_and_may_be_long(db):
    long = "".join(map(str, range(9_000)))
    for name in ("first", "'); DROP TABLE effects; --", "first"):
        for key in (long + "a", long + "b"):
            idempotent(db, str, name=name)(lambda tx, key: effect(tx, key[-1]))(key)
    assert effects(db) == ["a", "a", "b", "b"]
    with pytest.raises(ConfigError, match="the key is None"):
        idempotent(db, lambda record: None, name="once")(effect)(RECORD)


def test_expired_keys_are_deleted(db):
    idempotent(db, str, name="kept", keep=None)(effect)("a")
    brief = idempotent(db, str, name="brief", keep=0.001)(effect)
    brief("a")
    keys = map(str, range(10**6))
    old = "SELECT name FROM logd_keys WHERE key = %s"
    until(lambda: [brief(next(keys)) for _ in range(100)] and len(query(db, old, (b"a",))) < 2)
    assert query(db, old, (b"a",)) == [("kept",)]


async def test_with_asyncio(db, database_url):
    async with aio.Database(database_url) as other:

        @aio.idempotent(other, name="apply")
        async def apply(tx, record):
            await tx.execute("INSERT INTO effects VALUES (%s) RETURNING what", ("a",))
            return await tx.fetchone()

        results = await asyncio.gather(*(apply(RECORD) for _ in range(4)))
    assert [each for each in results if each] == [("a",)]
    assert effects(db) == ["a"]


async def test_a_cancelled_task_rolls_back_and_frees_its_connection(db, database_url):
    async with aio.Database(database_url, max_connections=1) as other:
        written = asyncio.Event()

        async def write():
            async with other.transaction() as tx:
                await tx.execute("INSERT INTO effects VALUES ('a')")
                written.set()
                await asyncio.Event().wait()

        task = asyncio.create_task(write())
        await written.wait()
        task.cancel()
        async with other.transaction() as tx:
            assert [row async for row in await tx.execute("SELECT * FROM effects")] == []
        await asyncio.wait([task])


def test_a_function_without_a_name_is_refused_with_that_of_its_stored_keys(db):
    def handle(tx, record):
        return "applied"

    handle.__module__, handle.__qualname__ = "__mp_main__", "handle"
    with pytest.raises(ConfigError, match=r"name='__main__\.handle' keeps"):
        idempotent(db)(handle)
    services = [idempotent(db, name=name)(handle) for name in ("billing", "loyalty", "billing")]
    assert [each(RECORD) for each in services] == ["applied", "applied", None]
