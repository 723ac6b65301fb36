"""The transaction modes of sqlite3 and aiosqlite. `.ci/newest-python` runs these too."""

import contextlib
import sqlite3
import sys

import aiosqlite
import pytest
import sqlalchemy
from logd_client import ConfigError
from logd_client._core import conflicts
from logd_client.aio import sql as aio
from logd_client.sql import Database, DatabaseUnavailableError, Outbox
from logd_wire.errors import TransactionStateError

from tests.integration.sql.scenes import effect, effects, query


class Autocommitting(sqlite3.Connection):
    """A connection that behaves like `autocommit=True`, which Python 3.11 lacks."""

    autocommit = True

    def commit(self):
        pass

    rollback = commit


HAS_AUTOCOMMIT = sys.version_info >= (3, 12)
AUTOCOMMIT = {"autocommit": True} if HAS_AUTOCOMMIT else {"factory": Autocommitting}
MODES = [{}, {"isolation_level": None}, AUTOCOMMIT] + [{"autocommit": False}] * HAS_AUTOCOMMIT


@pytest.fixture
def path(tmp_path):
    with Database(f"sqlite:///{tmp_path}/a.db") as db:
        query(db, "CREATE TABLE effects (what TEXT)")
    return tmp_path / "a.db"


@pytest.fixture
def other(path):
    with contextlib.closing(sqlite3.connect(path, timeout=0, isolation_level=None)) as connection:
        yield connection


@pytest.mark.parametrize("mode", MODES, ids=str)
def test_an_exception_rolls_back_and_frees_the_file(path, other, mode):
    with Database(lambda: sqlite3.connect(path, **mode)) as db:
        with pytest.raises(KeyError), db.transaction() as tx:
            effect(tx, "lost")
            raise KeyError
        other.execute("INSERT INTO effects VALUES ('other')")
        assert effects(db) == ["other"]


@pytest.mark.parametrize("driver", [sqlite3, aiosqlite])
@pytest.mark.parametrize("mode", MODES, ids=str)
async def test_asyncio_commits_and_rolls_back(path, other, mode, driver):
    async with aio.Database(lambda: driver.connect(path, **mode)) as db:
        with pytest.raises(KeyError):
            async with db.transaction() as tx:
                await tx.execute("INSERT INTO effects VALUES ('lost')")
                raise KeyError
        async with db.transaction() as tx:
            await tx.execute("INSERT INTO effects VALUES ('kept')")
            native = tx.connection
        assert other.execute("DELETE FROM effects RETURNING what").fetchall() == [("kept",)]
        if driver is aiosqlite:
            await native.close()


@pytest.mark.parametrize("level", ["", "DEFERRED", "IMMEDIATE", "EXCLUSIVE"])
def test_a_transaction_takes_the_lock_that_its_connection_names(path, other, level):
    allowed = []
    with Database(lambda: sqlite3.connect(path, isolation_level=level)) as db, db.transaction():
        for verb in ("SELECT *", "DELETE"):
            with contextlib.suppress(sqlite3.OperationalError):
                other.execute(f"{verb} FROM effects").fetchall()
                allowed.append(verb)
    assert allowed == {"DEFERRED": ["SELECT *", "DELETE"], "EXCLUSIVE": []}.get(level, ["SELECT *"])


def test_a_write_after_an_outdated_read_is_a_conflict(path, other):
    other.execute("PRAGMA journal_mode = WAL")
    db = Database(lambda: sqlite3.connect(path, isolation_level="DEFERRED"))
    with db, pytest.raises(DatabaseUnavailableError) as raised, db.transaction() as tx:
        tx.execute("SELECT * FROM effects")
        other.execute("INSERT INTO effects VALUES ('first')")
        effect(tx, "second")
    assert conflicts.is_marked(raised.value)


def test_a_query_only_connection_reads(path):
    with Database(lambda: sqlite3.connect(path).execute("PRAGMA query_only = 1").connection) as db:
        assert effects(db) == []
        with pytest.raises(sqlite3.OperationalError, match="readonly"):
            query(db, "DELETE FROM effects")


def test_sqlalchemy_has_no_transaction_over_a_connection_with_autocommit(path):
    url = f"sqlite:///{path}"
    engine = sqlalchemy.create_engine(url, connect_args=AUTOCOMMIT, poolclass=sqlalchemy.NullPool)
    with engine.begin() as connection, pytest.raises(TransactionStateError):
        Outbox(Database(url)).add(connection, "t", "never committed")


@pytest.mark.parametrize("driver", ["pysqlcipher", "sqlcipher", "apsw"])
def test_a_driver_that_logd_would_not_use_is_refused(tmp_path, driver):
    with pytest.raises(ConfigError, match="unencrypted"):
        Database(f"sqlite+{driver}:///{tmp_path}/secret.db")
    assert not (tmp_path / "secret.db").exists()


def test_a_schema_is_refused(path):
    with pytest.raises(ConfigError, match="no schema 'tenant'"):
        Database(f"sqlite:///{path}", schema="tenant")
    db = Database(lambda: sqlite3.connect(path), schema="tenant")
    with db, pytest.raises(ConfigError, match="no schema 'tenant'"):
        effects(db)
