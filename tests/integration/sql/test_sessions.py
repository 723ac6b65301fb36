"""Sessions of SQLAlchemy, which change and lock their rows only when they flush."""

import contextlib

import pytest
import sqlalchemy
from logd_client import App, ConfigError
from logd_client.aio import sql as aio
from logd_client.sql import Database, Outbox, idempotent, unsent
from sqlalchemy import event
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

on_postgres = pytest.mark.parametrize("database_url", ["postgres"], indirect=True)


class Base(DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders"
    id: Mapped[int] = mapped_column(primary_key=True)
    status: Mapped[str]


@pytest.fixture
def engine(database_url):
    made = sqlalchemy.create_engine(database_url.replace("postgresql:", "postgresql+psycopg:"))
    Base.metadata.create_all(made)
    with Session(made) as session, session.begin():
        session.add(Order(id=7, status="new"))
    yield made
    made.dispose()


def stored(db):
    with db.transaction() as tx:
        return [row.job or row.value.decode() for row in unsent(tx)]


def cancel_unless_locked(db):
    with db.transaction() as tx:
        if tx.execute("SELECT 1 FROM orders FOR UPDATE SKIP LOCKED").fetchall():
            tx.execute("UPDATE orders SET status = 'cancelled'")
            Outbox(db).add(tx, "t", "cancelled")


@on_postgres
@pytest.mark.parametrize(
    ("way", "is_locked"),
    [
        ("session", True),
        ("no autoflush", False),
        ("connection", False),
        ("before_flush", False),
        ("before_update", False),
        ("after_update", True),
        ("after_flush", True),
        ("after_flush_postexec", True),
    ],
)
def test_rows_have_the_order_of_the_changes_of_their_object(db, engine, way, is_locked):
    def add(tx):
        Outbox(db).add(tx, "t", "paid")
        App().queue("q").add("ship", tx=tx)
        cancel_unless_locked(db)

    with Session(engine, autoflush=way != "no autoflush") as session, session.begin():
        session.get(Order, 7).status = "paid"
        if "_flush" in way:
            event.listen(session, way, lambda *_: add(session))
        elif "_update" in way:
            event.listen(Order, way, lambda _mapper, tx, _order: add(tx), once=True)
        else:
            add(session.connection() if way == "connection" else session)
    assert stored(db) == ["cancelled"] * (not is_locked) + ["paid", "ship"]


@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
async def test_rows_of_an_async_session_follow_its_flush(postgres, driver):
    url = postgres.new_database()
    engine = create_async_engine(url.replace("postgresql:", f"postgresql+{driver}:"))
    async with engine.begin() as connection:
        await connection.run_sync(Base.metadata.create_all)
        await connection.exec_driver_sql("CREATE SCHEMA apart")
    async with (
        aio.Database(url, schema="apart") as db,
        AsyncSession(binds={Order: engine}) as session,
    ):
        session.add(Order(id=7, status="new"))
        await aio.Outbox(db).add(session, "t", "flushed later")
        async with db.transaction() as tx:
            await aio.Outbox(db).add(tx, "t", "meanwhile")
        await session.flush()
        assert [row.value for row in await aio.unsent(session, db)] == [
            b"meanwhile",
            b"flushed later",
        ]
    await engine.dispose()


@on_postgres
def test_a_row_stays_behind_one_that_waits_for_a_flush(db, engine):
    with Session(engine) as session, session.begin():
        session.add(order := Order(id=8))
        order.status = Outbox(db).add(session, "t", "first")
        session.expunge(order)
        Outbox(db).add(session, "t", "second")
        session.add(order)
    assert stored(db) == ["first", "second"]


def test_a_failed_call_inside_a_flush_keeps_the_changes_of_the_flush(db, engine):
    @idempotent(db, key=lambda number: "one key", name="apply")
    def apply(session, number):
        session.add(Order(id=number, status="new"))
        Outbox(db).add(session, "t", number)
        if number == 1:
            raise KeyError

    def before_flush(session, *_):
        for number in (1, 2, 3):
            with contextlib.suppress(KeyError):
                apply(number, tx=session)

    with Session(engine) as session:
        event.listen(session, "before_flush", before_flush)
        session.add(Order(id=8, status="new"))
        session.commit()
        assert sorted(session.scalars(sqlalchemy.select(Order.id))) == [2, 7, 8]
    assert stored(db) == ["2"]


def test_of_several_binds_that_of_the_outbox_is_joined(db, engine):
    other = sqlalchemy.create_engine("sqlite://")
    with Session(binds={Base: other, Order: engine}) as session, session.begin():
        idempotent(db, str, name="once")(lambda tx, value: Outbox(db).add(tx, "t", value))(
            "a", tx=session
        )
        with pytest.raises(ConfigError, match="which of its databases"):
            App().queue("q").add("lost", tx=session)
    with Session(binds={Order: engine}) as session, session.begin():
        App().queue("q").add("b", tx=session)
    assert stored(db) == ["a", "b"]


def test_a_test_that_rolls_back_sees_its_rows_and_no_other_database(engine, tmp_path):
    outbox = Outbox(Database(f"sqlite:///{tmp_path}/real.db"), "orders")
    for value in (b"one test", b"the next"):
        with engine.connect() as connection:
            connection.begin()
            with Session(connection) as session, session.begin():
                outbox.add(session, "t", value, key="7", partition=2, headers={"logd-id": "a"})
            (row,) = unsent(connection)
            assert row[:-1] == ("orders", "t", 2, b"7", value, (("logd-id", b"a"),), None, None)
    assert not (tmp_path / "real.db").exists()
