"""Place three orders, and run a relay and a worker until every order has ended."""

from __future__ import annotations

import sys
import time
from concurrent.futures import ThreadPoolExecutor

from logd_client import LogdError, Producer
from saga import TABLES, app, db, outbox, place, steps

UNFINISHED = "SELECT 1 FROM orders WHERE status NOT IN ('COMPLETED', 'FAILED')"
ORDERS = (
    "SELECT id, item, orders.status, COALESCE(payments.status, 'none') "
    "FROM orders LEFT JOIN payments ON order_id = id ORDER BY id"
)


def open_shop() -> None:
    with db.transaction() as tx:
        for table in TABLES:
            tx.execute(f"CREATE TABLE IF NOT EXISTS {table}")
        stock = [("tea", 5), ("piano", 1), ("cake", 0)]
        tx.executemany("INSERT INTO stock VALUES (%s, %s) ON CONFLICT DO NOTHING", stock)


def is_busy() -> bool:
    with db.transaction() as tx:
        unfinished = tx.execute(UNFINISHED).fetchone()
    if unfinished or outbox.pending():
        return True
    jobs = steps.counts()
    return jobs.waiting + jobs.leased + jobs.delayed > 0


def work() -> None:
    """In production, `logd outbox relay` and `logd worker run` do this."""
    with ThreadPoolExecutor() as threads, Producer() as producer, app:
        running = [threads.submit(outbox.relay, producer), threads.submit(app.run)]
        while is_busy():
            time.sleep(0.05)
            for thread in running:
                if thread.done():
                    thread.result()  # raises what has ended it


def report() -> None:
    with db.transaction() as tx:
        for order_id, item, status, payment in tx.execute(ORDERS):
            print(f"{order_id} {item}: {status}, payment {payment}")
        print("stock:", dict(tx.execute("SELECT item, available FROM stock ORDER BY item")))


if __name__ == "__main__":
    try:
        open_shop()
        place("order-1", "ann", "tea", 450)
        place("order-2", "bob", "piano", 900_000)  # above the card's limit
        place("order-3", "eve", "cake", 300)  # out of stock
        work()
        report()
    except LogdError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)
