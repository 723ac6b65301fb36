"""Connections through a pooler, and which errors of a connection are outages."""

import sqlite3

import psycopg
import pytest
from logd_client import on_error
from logd_client.aio import sql as aio
from logd_client.sql import Database, DatabaseUnavailableError, Outbox, idempotent

from tests.integration.sql.scenes import effects, is_drained, query, relaying, until
from tests.integration.sql.test_consuming import apply, member, next_offset, run_until, running

SESSION_STATE = """
    SELECT statement FROM pg_prepared_statements
    UNION SELECT name FROM pg_settings WHERE source = 'session' AND name != 'application_name'
    UNION SELECT pg_listening_channels()
    UNION SELECT locktype FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"""


def state_of_both_sessions(url):
    with psycopg.connect(url) as first, psycopg.connect(url) as second:
        return [row for each in (first, second) for row in each.execute(SESSION_STATE)]


@pytest.mark.parametrize("by_function", [False, True])
def test_records_pass_a_pooler_and_leave_nothing_in_its_sessions(
    postgres, pooler, address, topic, by_function
):
    url = pooler(postgres.new_database())
    assert state_of_both_sessions(url) == []
    with Database((lambda: psycopg.connect(url)) if by_function else url) as db:
        query(db, "CREATE TABLE effects (what TEXT)")
        with relaying(outbox := Outbox(db), address) as relay:
            for letter in "abcdefgh":
                with db.transaction() as tx:
                    outbox.add(tx, topic, letter)
                until(lambda: relay.done() or is_drained(db))
        with psycopg.connect(url) as connection, connection.transaction():
            for _ in range(8):
                outbox.add(connection, topic, "unsent")
        with running(member(address, topic), db, idempotent(db, name="once")(apply)) as run:
            until(lambda: run.done() or "h" in effects(db))
        assert effects(db) == list("abcdefgh")
        assert state_of_both_sessions(url) == []


def test_a_server_that_crashes_behind_a_pooler_is_an_outage(postgres, pooler):
    with Database(pooler(postgres.new_database())) as db:
        try:
            with pytest.raises(DatabaseUnavailableError), db.transaction() as tx:
                postgres.stop()
                tx.execute("SELECT 1")
        finally:
            postgres.start()
        assert query(db, "SELECT 1") == [(1,)]


async def test_only_a_direct_connection_prepares_statements(postgres, pooler):
    direct = postgres.new_database()
    for url, prepares in ((direct, True), (pooler(direct), False)):
        async with aio.Database(url) as db, db.transaction() as tx:
            for _ in range(8):
                await tx.execute("SELECT 1 FROM pg_prepared_statements")
            assert bool(await tx.fetchall()) == prepares


@pytest.mark.parametrize(
    "refused",
    [
        ("VALUES " + ",".join(["(%s)"] * 65_536), [1] * 65_536),
        # As from a foreign table, whose server is not this one.
        ("DO $$ BEGIN RAISE SQLSTATE '08001'; END $$",),
        ("SET LOCAL statement_timeout = 1; SELECT pg_sleep(60)",),
    ],
    ids=["too many parameters", "another connection", "timeout"],
)
def test_a_refused_statement_reaches_on_error(postgres, address, topic, producer, refused):
    def handle(tx, record):
        apply(tx, record)
        if record.value == b"bad":
            tx.execute(*refused)

    producer.send_many(topic, ["a", "bad", "b"]).result()
    with Database(postgres.new_schema()) as db:
        with pytest.raises(psycopg.OperationalError):
            query(db, *refused)
        query(db, "CREATE TABLE effects (what TEXT)")
        run_until(3, member(address, topic), db, handle, on_error=on_error.skip())
        assert effects(db) == ["a", "b"]


def test_a_file_that_sqlite_cannot_attach_is_no_outage(tmp_path):
    with Database("sqlite://") as db, pytest.raises(sqlite3.OperationalError, match="to open"):
        query(db, "ATTACH %s AS other", (f"{tmp_path}/missing/a.db",))


@pytest.mark.parametrize(
    "statement", ["DELETE FROM logd_keys", "SELECT pg_terminate_backend(pg_backend_pid())"]
)
def test_a_read_only_or_ended_session_is_an_outage_and_is_replaced(postgres, statement):
    with Database(postgres.new_schema()) as db:
        query(db, "SET default_transaction_read_only = on")
        with pytest.raises(DatabaseUnavailableError):
            query(db, statement)
        assert query(db, "DELETE FROM logd_keys") == []


def test_a_migration_under_a_prepared_statement_costs_no_record(postgres, address, topic, producer):
    def handle(tx, record):
        tx.execute("INSERT INTO effects VALUES (%s) RETURNING *", (record.value.decode(),))

    url = postgres.new_schema()
    with Database(url, max_connections=1) as db, Database(url) as other:
        query(other, "CREATE TABLE effects (what TEXT)")
        with running(member(address, topic), db, handle, on_error=on_error.skip()) as run:
            producer.send_many(topic, list("abcdefgh")).result()
            until(lambda: run.done() or next_offset(other) == 8)
            query(other, "ALTER TABLE effects ADD more TEXT")
            producer.send_and_wait(topic, "i")
            until(lambda: run.done() or next_offset(other) == 9)
        assert effects(db) == list("abcdefghi")
