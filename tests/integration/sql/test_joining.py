"""Rows that are added in a transaction of the application's own driver or framework."""

import contextlib
import sqlite3
import subprocess
import sys

import aiosqlite
import psycopg
import pytest
import sqlalchemy
from logd_client import App, ConfigError
from logd_client.aio import sql as aio
from logd_client.sql import Database, Outbox, idempotent
from logd_wire.errors import TransactionStateError
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Session, mapped_column

from tests.integration.sql.scenes import effects, query
from tests.support.samples import long_case


def stored(url):
    with Database(url) as db:
        return [bytes(each) for (each,) in query(db, "SELECT value FROM logd_outbox ORDER BY id")]


def path_of(url):
    return url.removeprefix("sqlite:///") if url.startswith("sqlite") else None


def test_in_a_transaction_of_the_driver(database_url):
    path = path_of(database_url)
    made = sqlite3.connect(path) if path else psycopg.connect(database_url, autocommit=True)
    with contextlib.closing(made) as connection, Database(database_url) as db:
        outbox = Outbox(db)
        with pytest.raises(TransactionStateError, match="no transaction is open"):
            outbox.add(connection, "t", "alone")
        for value, end in (("lost", connection.rollback), ("kept", connection.commit)):
            cursor = connection.execute("BEGIN")
            App().queue("q").add("work", value, tx=connection)
            outbox.add(cursor, "t", value)
            end()
    assert stored(database_url) == [b'"kept"', b"kept"]


def test_in_a_transaction_of_sqlalchemy(database_url):
    engine = sqlalchemy.create_engine(database_url.replace("postgresql:", "postgresql+psycopg:"))
    with Database(database_url) as db:
        outbox = Outbox(db)
        with Session(engine) as session:
            with pytest.raises(TransactionStateError, match="no transaction is open"):
                outbox.add(session, "t", "alone")
            session.begin()
            outbox.add(session, "t", "lost")
            session.rollback()
            with session.begin() as transaction:
                outbox.add(transaction, "t", "session")
        with engine.begin() as connection:
            outbox.add(connection, "t", "connection")
        with engine.execution_options(isolation_level="AUTOCOMMIT").begin() as connection:  # noqa: SIM117
            with pytest.raises(TransactionStateError, match="no transaction is open"):
                outbox.add(connection, "t", "alone")
    engine.dispose()
    assert stored(database_url) == [b"session", b"connection"]


def test_a_failed_call_takes_only_its_own_objects_from_a_session(db, database_url):
    class Base(DeclarativeBase):
        pass

    class Effect(Base):
        __tablename__ = "effects"
        what = mapped_column(sqlalchemy.Text, primary_key=True)

    @idempotent(db, key=lambda what: "one key", name="apply")
    def apply(session, what):
        session.flush()
        session.add(Effect(what=what))
        if what == "fails":
            raise KeyError

    engine = sqlalchemy.create_engine(database_url.replace("postgresql:", "postgresql+psycopg:"))
    with Session(engine) as session, session.begin():
        session.add(Effect(what="before"))
        for what in ("fails", "once", "again"):
            with contextlib.suppress(KeyError):
                apply(what, tx=session)
    engine.dispose()
    assert effects(db) == ["before", "once"]


async def test_in_transactions_of_asyncio(database_url):
    path = path_of(database_url)
    url = database_url.replace("postgresql:", "postgresql+psycopg:")
    engine = create_async_engine(url.replace("sqlite:", "sqlite+aiosqlite:"))
    made = aiosqlite.connect(path) if path else await psycopg.AsyncConnection.connect(database_url)
    async with aio.Database(database_url) as db, made as driver:
        outbox = aio.Outbox(db)
        async with AsyncSession(engine) as session:
            await session.begin()
            await outbox.add(session, "t", "lost")
            await session.rollback()
            async with session.begin():
                await outbox.add(session, "t", "session")
                with pytest.raises(ConfigError, match="for asyncio"):
                    App().queue("q").add("work", tx=session)
        async with engine.begin() as connection:
            await outbox.add(connection, "t", "connection")
        await driver.execute("BEGIN" if path else "SELECT 1")
        await outbox.add(driver, "t", "driver")
        await driver.commit()
    await engine.dispose()
    assert stored(database_url) == [b"session", b"connection", b"driver"]


DJANGO = """
import contextlib, sys
import django
from django.conf import settings
from django.db import connection, transaction
from logd_client import App, ConfigError, LogdError
from logd_client.sql import Database, Outbox, idempotent

settings.configure(DATABASES={{"default": {database!r}}})
django.setup()
db = Database({url!r})
outbox, queue = Outbox(db), App().queue("q")
try:
    outbox.add(connection, "t", "alone")
except LogdError as error:
    print(error)
with contextlib.suppress(KeyError), transaction.atomic():
    queue.add("work", "lost", tx=connection)
    raise KeyError
with transaction.atomic() as nothing:
    once = idempotent(db, str, name="once")(lambda tx, value: outbox.add(tx, "t", value))
    once("kept", tx=connection), once("kept", tx=connection)
    with contextlib.suppress(ConfigError):
        queue.add("work", tx=nothing)
"""


@pytest.mark.parametrize("database_url", ["postgres", long_case("sqlite")], indirect=True)
def test_in_a_transaction_of_django(database_url):
    if path := path_of(database_url):
        database = {"ENGINE": "django.db.backends.sqlite3", "NAME": path}
    else:
        options = psycopg.conninfo.conninfo_to_dict(database_url)
        database = {"ENGINE": "django.db.backends.postgresql", "OPTIONS": options}
        database["NAME"] = options["dbname"]
    program = DJANGO.format(database=database, url=database_url)
    printed = subprocess.check_output([sys.executable, "-c", program], text=True)
    assert "transaction.atomic()" in printed
    assert stored(database_url) == [b"kept"]


def test_what_is_no_transaction_is_refused():
    with Database("sqlite://") as db, pytest.raises(ConfigError, match="not an SQL transaction"):
        Outbox(db).add(db, "t", "value")
