"""What `add` takes: the connections of each driver, values, and names."""

import contextlib
import dataclasses
import enum
import json
import sqlite3
import uuid
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import asyncpg
import psycopg
import psycopg2.extras
import pydantic
import pytest
from logd_client import App, ConfigError
from logd_client._sql.modes import finish
from logd_client._sql.store import Store
from logd_client.aio import sql as aio
from logd_client.sql import Database, Outbox, idempotent, unsent
from logd_wire.errors import InvalidTopicNameError, SerializationError, TransactionStateError
from psycopg.rows import class_row, dict_row, scalar_row

from tests.integration.sql.scenes import query
from tools import postgres as launcher


@dataclasses.dataclass
class Line:
    price: Decimal


def check_joins(connection, db):
    once = idempotent(db, str, name="once")(
        lambda tx, value: Outbox(db).add(tx, "t", value, key=b"\0%s")
    )
    with pytest.raises(TransactionStateError, match="no transaction is open"):
        once("alone", tx=connection)
    for value, end in (("lost", connection.rollback), ("kept", connection.commit)):
        connection.cursor().execute("BEGIN")
        App().queue("q").add("work", tx=connection.cursor())
        assert once(value, tx=connection)
        assert once(value, tx=connection) is None
        assert unsent(connection)[1].value.decode() == value
        end()
    with db.transaction() as tx:
        assert [(row.key, row.value) for row in unsent(tx)] == [(None, b"{}"), (b"\0%s", b"kept")]


@pytest.mark.parametrize(
    ("driver", "options"),
    [
        (psycopg, {"row_factory": scalar_row}),
        (psycopg, {"row_factory": class_row(Line)}),
        (psycopg, {"cursor_factory": psycopg.RawCursor}),
        (psycopg, {"cursor_factory": psycopg.ClientCursor, "row_factory": dict_row}),
        (psycopg2, {}),
        (psycopg2, {"cursor_factory": psycopg2.extras.RealDictCursor}),
    ],
)
def test_a_connection_is_joined_whatever_its_factories(postgres, driver, options):
    url = postgres.new_schema()
    source = url if driver is psycopg2 else lambda: driver.connect(url, **options)
    with contextlib.closing(driver.connect(url, **options)) as connection, Database(source) as db:
        check_joins(connection, db)


def test_a_row_factory_of_sqlite_is_not_applied(tmp_path):
    with contextlib.closing(sqlite3.connect(tmp_path / "db")) as connection:
        connection.row_factory = lambda _cursor, row: row[0]
        with Database(f"sqlite:///{tmp_path}/db") as db:
            check_joins(connection, db)


async def test_a_connection_of_asyncpg_is_joined(postgres):
    url = postgres.new_database()
    async with aio.Database(url) as db, asyncpg.create_pool(url, min_size=1) as pool:
        outbox = aio.Outbox(db)
        once = aio.idempotent(db, str, name="once")(
            lambda tx, value: outbox.add(tx, "t", [value], key=value)
        )
        async with pool.acquire() as connection:
            made = await connection.fetchval("SELECT gen_random_uuid()")
            with pytest.raises(TransactionStateError, match="no transaction is open"):
                await once(made, tx=connection)
            for end in ("rollback", "commit"):
                await (transaction := connection.transaction()).start()
                assert await once(made, tx=connection)
                assert await once(made, tx=transaction) is None
                (row,) = await aio.unsent(connection)
                assert [row.key.decode()] == json.loads(row.value) == [str(made)]
                await getattr(transaction, end)()
            with pytest.raises(ConfigError, match="for asyncio"):
                App().queue("q").add("work", tx=connection)
        with pytest.raises(TransactionStateError, match="no transaction is open"):
            await outbox.add(connection, "t", "released")
        assert await outbox.pending() == 1


def test_the_first_add_keeps_no_other_transaction_waiting(postgres):
    url = postgres.new_schema()
    with Database(url) as db, psycopg.connect(url) as first, psycopg.connect(url) as second:
        for connection in (first, second):
            connection.execute("SET lock_timeout = '5s'")
            Outbox(db).add(connection, "t", "value")
            assert len(unsent(connection)) == 1


@pytest.mark.parametrize(("setting", "heard"), [("", ["", "end"]), ("off", ["end"])])
def test_notifications_can_be_turned_off(postgres, setting, heard):
    url = postgres.new_database()
    with Database(url) as db, psycopg.connect(url, autocommit=True) as connection:
        payloads = []
        connection.add_notify_handler(lambda notice: payloads.append(notice.payload))
        connection.execute(f"LISTEN logd_outbox; SET logd.notify = '{setting}'")
        with connection.transaction():
            Outbox(db).add(connection, "t", "value")
            connection.execute("NOTIFY logd_outbox, 'end'")
        assert payloads == heard


@pytest.mark.usefixtures("postgres")
def test_a_joined_transaction_commits_in_two_phases():
    with launcher.serve() as server, Database(server.url()) as db:
        assert not finish(Store(db._pool).heard(0))
        server._execute("ALTER SYSTEM SET max_prepared_transactions = 2")
        server.stop()
        server.start()
        assert query(db, "SHOW max_prepared_transactions") == [("2",)]
        assert finish(Store(db._pool).heard(0)), "the relay must look without a notification"
        for driver in (psycopg, psycopg2):
            with contextlib.closing(driver.connect(server.url())) as connection:
                connection.tpc_begin("order-7")
                Outbox(db).add(connection, "t", "value")
                App().queue("q").add("work", tx=connection)
                connection.tpc_prepare()
                connection.tpc_commit()
        assert query(db, "SELECT count(*) FROM logd_outbox") == [(4,)]


@pytest.fixture
def memory():
    with Database("sqlite://") as db, db.transaction() as tx:
        yield Outbox(db), tx


@pytest.mark.parametrize(
    ("value", "plain"),
    [
        (Decimal("4.50"), "4.50"),
        (uuid.UUID(int=1), "00000000-0000-0000-0000-000000000001"),
        (datetime(2030, 1, 2, tzinfo=UTC), "2030-01-02T00:00:00+00:00"),
        (date(2030, 1, 2), "2030-01-02"),
        (timedelta(minutes=1), 60),
        (enum.Enum("Status", {"PAID": "paid"}).PAID, "paid"),
        (Line(Decimal(1)), {"price": "1"}),
        (pydantic.create_model("Model", price=(Decimal, ...))(price=1), {"price": "1"}),
    ],
)
def test_values_of_a_database_become_json(memory, value, plain):
    outbox, tx = memory
    outbox.add(tx, "t", {"a": [value]}, key=value)
    (row,) = unsent(tx)
    assert json.loads(row.value) == {"a": [plain]}
    assert (row.key.decode() if isinstance(plain, str) else json.loads(row.key)) == plain


@pytest.mark.parametrize("value", [object(), {1}, b"bytes", float("nan"), Line])
def test_other_values_are_refused(memory, value):
    outbox, tx = memory
    with pytest.raises(SerializationError):
        outbox.add(tx, "t", [value])


@pytest.mark.parametrize("name", ["no name", "..", "é", "t\n", "t" * 250, "__consumer_offsets"])
def test_a_name_that_no_topic_can_have_is_refused(memory, name):
    (outbox, tx), app = memory, App()
    with pytest.raises(InvalidTopicNameError):
        outbox.add(tx, name, "value")
    with pytest.raises(InvalidTopicNameError):
        app.queue("q\n").add("work", tx=tx)
    assert unsent(tx) == []
