"""The queues and exchanges of an invented shop, with failures, schedules and a flow."""

from __future__ import annotations

import asyncio
import math
import time
from random import Random
from typing import Final

import pika
from logd_client import Fail, Job, aio, fixed

from tools.screenshots.streams import NAMES

#: The root of the flow, in the queue `invoices`.
FLOW: Final = "invoice-2041"
#: A job of the queue `emails` that fails twice with a traceback.
FAILED: Final = "receipt-1007"


async def welcome(user: int, email: str) -> dict[str, bool]:
    if "@" not in email:
        raise Fail("the address has no domain")
    if user % 97 == 0:
        raise TimeoutError(f"smtp.example.com did not answer within {3000 + user % 40} ms")
    return {"sent": True}


async def receipt(order: str, fields: dict[str, str], *, job: Job) -> str:
    job.log(f"rendering the receipt of {order}")
    job.progress({"step": "render", "percent": 40})
    return f"Thank you, {fields['first_name']}"


async def resize(image: str, width: int, *, job: Job) -> str:
    job.progress(50)
    await asyncio.sleep(0.4)
    return f"{width}/{image}"


async def price(item: str) -> float:
    if item == "unicorn-mug":
        raise Fail("not for sale")
    return 2.5 * len(item)


async def total(*, job: Job) -> float:
    return sum(float(child.result) for child in job.children if child.state == "done")


async def export(report: str) -> dict[str, int]:
    return {"rows": 120 * len(report)}


def _declare(app: aio.App) -> None:
    emails = app.queue("emails")
    emails.task(attempts=1)(welcome)
    emails.task(attempts=2, backoff=fixed(0.2))(receipt)
    app.queue("thumbnails", concurrency=8).task(resize)
    app.queue("prices").task(attempts=1)(price)
    app.queue("invoices").task(total)
    app.queue("reports").task(export)


async def _fill(app: aio.App) -> None:
    emails, reports = app.queue("emails"), app.queue("reports")
    invoices, prices = app.queue("invoices"), app.queue("prices")
    await emails.add_many(
        [emails.job("welcome", {"user": 97 * n, "email": "ana@example.com"}) for n in range(1, 38)]
        + [emails.job("welcome", {"user": 1, "email": name}) for name in NAMES[:4]]
        + [
            emails.job("receipt", {"order": f"o-{n}", "fields": {"name": "Jun"}}, id=f"receipt-{n}")
            for n in range(1000, 1012)
        ]
        + [
            emails.job("welcome", {"user": n, "email": "ivo@example.com"}, delay=3600 * n)
            for n in range(1, 15)
        ]
    )
    await reports.schedule(
        "daily-sales", "export", {"report": "sales"}, cron="0 8 * * *", tz="Europe/Berlin"
    )
    await reports.schedule("monthly-tax", "export", {"report": "tax"}, cron="30 2 1 * *")
    await reports.schedule("stock-levels", "export", {"report": "stock"}, every=10)
    goods = [prices.job("price", {"item": item}, id=item) for item in ("kettle", "tea-pot")]
    extras = [
        prices.job("price", {"item": item}, id=item, on_failure="wait")
        for item in ("gift-wrap", "unicorn-mug")
    ]
    parts = [
        invoices.job("total", id="goods-2041").after(*goods),
        invoices.job("total", id="extras-2041").after(*extras),
    ]
    await invoices.add_many([invoices.job("total", id=FLOW).after(*parts)])
    webhooks = app.queue("webhooks")
    await webhooks.add_many(webhooks.job("notify", {"order": f"o-{n}"}) for n in range(128))


async def _send(app: aio.App) -> None:
    dice, emails, thumbnails = Random(3), app.queue("emails"), app.queue("thumbnails")
    while True:
        wave = 1 + 0.4 * math.sin(time.monotonic() / 8)
        users = [dice.randrange(10**5) for _ in range(round(14 * wave))]
        await emails.add_many(
            emails.job("welcome", {"user": user, "email": f"{dice.choice(NAMES)}@example.com"})
            for user in users
        )
        await thumbnails.add_many(
            thumbnails.job("resize", {"image": f"{user}.jpg", "width": 320})
            for user in users[: dice.randint(3, 6)]
        )
        await asyncio.sleep(0.5)


async def run(address: str) -> None:
    """Add and run jobs until cancelled. The queue `webhooks` has no worker."""
    async with aio.App(address) as sender, aio.App(address) as worker:
        _declare(worker)
        await _fill(sender)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(worker.run(16, stop_timeout=1))
            tasks.create_task(_send(sender))


def declare_exchanges(amqp_address: str) -> None:
    """Declare exchanges and their queues as a RabbitMQ client does."""
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{amqp_address}")) as connection:
        channel = connection.channel()
        channel.exchange_declare("shop.events", "topic", durable=True)
        channel.exchange_declare("shop.alerts", "fanout", durable=True)
        channel.exchange_bind("shop.alerts", "shop.events", "*.failed")
        for queue, exchange, key in (
            ("shipping", "shop.events", "order.paid"),
            ("crm", "shop.events", "order.*"),
            ("crm", "shop.events", "customer.#"),
            ("on-call", "shop.alerts", ""),
        ):
            channel.queue_declare(queue, durable=True)
            channel.queue_bind(queue, exchange, key)
