"""What an application with a database sees. It is checked, and never run."""

from __future__ import annotations

from typing import assert_type

from logd_client import App, Consumer, Producer, Record, aio
from logd_client.aio import sql as aio_sql
from logd_client.sql import Cursor, Database, Outbox, idempotent

db = Database("sqlite://")
emails = App().queue("emails")


@emails.task
def confirm(order: int) -> None: ...


@idempotent(db, name="credit")
def credit(tx: Cursor, record: Record[bytes, bytes]) -> int:
    return tx.execute("UPDATE accounts SET cents = %s", (record.value,)).rowcount


def blocking(consumer: Consumer[bytes, bytes], record: Record[bytes, bytes]) -> None:
    assert_type(credit(record), int | None)
    outbox = Outbox(db, "orders")
    with db.transaction() as tx:
        assert_type(outbox.add(tx, "order-events", {"order": 7}, key="7"), str)
        confirm.options(tx=tx).send(7)
    consumer.run(credit, database=db)
    outbox.relay(Producer())


async def awaiting(consumer: aio.Consumer[bytes, bytes]) -> None:
    async def pay(tx: aio_sql.Cursor, record: Record[bytes, bytes]) -> None:
        await tx.execute("INSERT INTO payments VALUES (%s)", (record.value,))

    async with aio_sql.Database("sqlite://") as database, database.transaction() as tx:
        assert_type(await aio_sql.Outbox(database).add(tx, "order-events", b"7"), str)
        await consumer.run(pay, database=database)
