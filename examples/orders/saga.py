"""An order saga: reserve, pay, confirm. A declined payment releases the reservation.

Each step is a job, and commits its rows together with the job of the next step.
"""

from __future__ import annotations

import os
from functools import partial

import providers
from logd_client import App, exponential
from logd_client.sql import Cursor, Database, Outbox, idempotent

TABLES = (
    "stock (item TEXT PRIMARY KEY, available INTEGER)",
    "orders (id TEXT PRIMARY KEY, user_id TEXT, item TEXT, amount INTEGER, status TEXT)",
    "payments (order_id TEXT PRIMARY KEY, message_id TEXT, status TEXT)",
)

db = Database(os.environ.get("DATABASE_URL", "sqlite:///orders.db"))
outbox = Outbox(db, "orders")
app = App()
steps = app.queue("order-saga")
step = steps.task(attempts=20, backoff=exponential(0.5, max=60))
once_per_order = partial(idempotent, db, key=lambda order_id, *details: order_id)


@once_per_order(name="saga.place")
def place(tx: Cursor, order_id: str, user_id: str, item: str, amount: int) -> None:
    row = (order_id, user_id, item, amount)
    tx.execute("INSERT INTO orders VALUES (%s, %s, %s, %s, 'STARTED')", row)
    reserve.options(tx=tx).send(order_id)


@step
@once_per_order(name="saga.reserve")
def reserve(tx: Cursor, order_id: str) -> None:
    user_id, item, amount = read_order(tx, order_id)
    take = "UPDATE stock SET available = available - 1 WHERE item = %s AND available > 0"
    if tx.execute(take, (item,)).rowcount:
        set_status(tx, order_id, "RESERVED")
        pay.options(tx=tx).send(order_id, user_id, amount, message_id=f"pay-{order_id}")
    else:
        set_status(tx, order_id, "FAILED")


@step
def pay(order_id: str, user_id: str, amount: int, message_id: str) -> None:
    """Claim the payment, charge under the claim's key, and record the answer."""
    with db.transaction() as tx:
        claim = "INSERT INTO payments VALUES (%s, %s, 'PENDING') ON CONFLICT DO NOTHING"
        tx.execute(claim, (order_id, message_id))
        tx.execute("SELECT message_id, status FROM payments WHERE order_id = %s", (order_id,))
        key, status = tx.fetchone()
    if status != "PENDING":
        return
    # An exception is no refusal: the card may be charged. The job asks again with the same key.
    charged = providers.charge(user_id, amount, key=key)
    with db.transaction() as tx:
        record = "UPDATE payments SET status = %s WHERE order_id = %s AND status = 'PENDING'"
        if tx.execute(record, ("CHARGED" if charged else "DECLINED", order_id)).rowcount:
            if charged:
                confirm.options(tx=tx).send(order_id, user_id)
            else:
                release.options(tx=tx).send(order_id)


@step
def confirm(order_id: str, user_id: str) -> None:
    providers.send_email(user_id, key=f"confirm-{order_id}")
    complete(order_id)


@once_per_order(name="saga.complete")
def complete(tx: Cursor, order_id: str) -> None:
    set_status(tx, order_id, "COMPLETED")


@step
@once_per_order(name="saga.release")
def release(tx: Cursor, order_id: str) -> None:
    """The compensation of `reserve`."""
    _, item, _ = read_order(tx, order_id)
    tx.execute("UPDATE stock SET available = available + 1 WHERE item = %s", (item,))
    set_status(tx, order_id, "FAILED")


def read_order(tx: Cursor, order_id: str) -> tuple[str, str, int]:
    tx.execute("SELECT user_id, item, amount FROM orders WHERE id = %s", (order_id,))
    user_id, item, amount = tx.fetchone()
    return user_id, item, amount


def set_status(tx: Cursor, order_id: str, status: str) -> None:
    tx.execute("UPDATE orders SET status = %s WHERE id = %s", (status, order_id))
    outbox.add(tx, "order-status", status, key=order_id)
