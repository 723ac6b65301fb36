"""examples/orders and the recipes of docs/guarantees.md, on SQLite and PostgreSQL."""

import contextlib
import importlib
import json
import re
import sqlite3
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from logd_client import Admin, sql

from tests.integration.orders.scenes import EXAMPLE, ROOT, recipes
from tests.integration.sql.scenes import query, records, until
from tests.support.databases import database_url, postgres

__all__ = ["database_url", "postgres"]

MESSAGE = {"order_id": "o-1", "user_id": "ann", "amount": 450, "message_id": "m-1"}


@pytest.fixture
def demo(logd_node, database_url, tmp_path, monkeypatch):
    """The example's module, with a queue, a topic and databases that are empty."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(EXAMPLE)
    monkeypatch.setenv("PYTHONPATH", f"{EXAMPLE}:{ROOT}:{ROOT / 'client'}")
    monkeypatch.setenv("LOGD_BOOTSTRAP", logd_node.grpc)
    monkeypatch.setenv("DATABASE_URL", database_url)
    with Admin() as admin, contextlib.ExitStack() as stack:
        # A job that waits for its second run may be in the hands of any number of victims.
        queue = {"queue": "true", "queue.losses.max": "-1"}
        for topic, config in (("order-saga", queue), ("order-status", {})):
            admin.create_topic(topic, partitions=1, config=config)
            stack.callback(admin.delete_topic, topic)
        module = importlib.import_module("demo")
        module.saga, module.providers = sys.modules.pop("saga"), sys.modules.pop("providers")
        del sys.modules["demo"]
        with module.app, module.db, module.providers.db:
            yield module


def python(*arguments):
    command = [sys.executable, *arguments]
    return subprocess.run(
        command, stdout=subprocess.PIPE, text=True, check=True, timeout=110
    ).stdout


def kill_at_every_step(scene):
    return json.loads(python("-m", "tests.integration.orders.victim", scene))


def accepted(demo, kind):
    """The users of the requests that a provider has carried out."""
    found = "SELECT user_id FROM requests WHERE kind = %s AND accepted ORDER BY user_id"
    return [user for (user,) in query(demo.providers.db, found, (kind,))]


def test_the_demo_prints_what_its_page_says_also_a_second_time(demo):
    printed = re.search(r"(?s)```text\n(.*?)```", (EXAMPLE / "README.md").read_text())[1]
    assert [python(EXAMPLE / "demo.py") for _ in range(2)] == [printed] * 2
    assert accepted(demo, "charge") == accepted(demo, "email") == ["ann"]


def test_a_saga_killed_at_every_step_completes_or_is_compensated(demo, logd_node):
    inputs = kill_at_every_step("saga")
    assert [len(names) - 1 for names in inputs.values()] == [10, 10, 4]
    demo.work()
    # The first kill of each kind comes before the order's commit.
    paid, declined, sold_out = (sorted(names[1:]) for names in inputs.values())
    assert {order: tuple(rest) for order, _, *rest in query(demo.db, demo.ORDERS)} == (
        dict.fromkeys(paid, ("COMPLETED", "CHARGED"))
        | dict.fromkeys(declined, ("FAILED", "DECLINED"))
        | dict.fromkeys(sold_out, ("FAILED", "none"))
    )
    stock = dict(query(demo.db, "SELECT item, available FROM stock"))
    assert stock == {"tea": 100 - len(paid), "piano": 100, "cake": 0}
    assert accepted(demo, "charge") == accepted(demo, "email") == paid
    events = {}
    for record in records(logd_node.grpc, "order-status"):
        events.setdefault(record.key.decode(), []).append(record.value.decode())
    assert events == (
        {order: ["RESERVED", "COMPLETED"] for order in paid}
        | {order: ["RESERVED", "FAILED"] for order in declined}
        | {order: ["FAILED"] for order in sold_out}
    )


def test_each_recipe_killed_at_every_step_has_its_effect_once(demo, database_url):
    page = recipes(database_url, demo.providers)
    with page["db"] as db, ThreadPoolExecutor(3) as threads:
        with db.transaction() as tx:
            names = [f"{kind}-{n}" for kind in ("credit", "refund", "collect") for n in range(1, 9)]
            tx.executemany("INSERT INTO accounts VALUES (%s, 0)", [(name,) for name in names])
            for table in ("refunds", "invoices"):
                insert = f"INSERT INTO {table} VALUES (%s, %s, 10, FALSE)"
                tx.executemany(insert, [(name, name) for name in names])
        inputs = kill_at_every_step("recipes")
        assert [len(names) - 1 for names in inputs.values()] == [2, 2, 4]
        for kind, names in inputs.items():
            list(threads.map(page["deliver"][kind], sorted(names * 3)))
        credited = dict(query(db, "SELECT name, cents FROM accounts WHERE cents <> 0"))
        assert credited == dict.fromkeys(inputs["credit"] + inputs["refund"], 10)
        paid = [name for (name,) in query(db, "SELECT id FROM invoices WHERE paid ORDER BY id")]
        assert accepted(demo, "charge") == paid == inputs["collect"]


@contextlib.contextmanager
def paying(demo, *messages):
    """A worker has these messages, and yields the errors of its runs. It must charge once."""
    errors = []
    demo.saga.steps.on_error(lambda job, error: errors.append(error))
    jobs = [demo.saga.pay.send(**message) for message in messages]
    with ThreadPoolExecutor(1) as threads, demo.app:
        threads.submit(demo.app.run, concurrency=len(jobs))
        yield errors
        for job in jobs:
            job.result(timeout=60)
    assert accepted(demo, "charge") == ["ann"]
    assert query(demo.db, "SELECT order_id, status FROM payments") == [("o-1", "CHARGED")]
    # No relay runs, so the job of the next step is still there.
    assert query(demo.db, "SELECT COUNT(*) FROM logd_outbox") == [(1,)]


def test_duplicates_at_the_same_time_and_later_charge_once(demo, monkeypatch):
    demo.open_shop()
    charge, together = demo.providers.charge, threading.Barrier(3)

    def charge_together(*arguments, **named):
        together.wait(60)
        return charge(*arguments, **named)

    monkeypatch.setattr(demo.providers, "charge", charge_together)
    with paying(demo, MESSAGE, MESSAGE, MESSAGE | {"message_id": "m-2"}) as errors:
        until(lambda: demo.saga.steps.counts().done == 3)
        demo.saga.pay.send(**MESSAGE).result(timeout=30)
    assert errors == []


def test_a_database_that_is_down_delays_the_one_charge(demo, database_url, request, monkeypatch):
    demo.open_shop()
    with sql.Database(database_url, timeout=0.05) as impatient, contextlib.ExitStack() as outage:
        monkeypatch.setattr(demo.saga, "db", impatient)
        if database_url.startswith("sqlite"):
            holder = outage.enter_context(contextlib.closing(sqlite3.connect("test.db")))
            holder.execute("BEGIN EXCLUSIVE")
        else:
            server = request.getfixturevalue("postgres")
            outage.callback(server.start)
            server.stop()
        with paying(demo, MESSAGE) as errors:
            assert isinstance(until(lambda: errors)[0], sql.DatabaseUnavailableError)
            assert not Path("providers.db").exists()
            outage.close()


def test_a_provider_that_is_down_delays_the_one_charge(demo):
    demo.open_shop()
    Path("provider-down").touch()
    with paying(demo, MESSAGE) as errors:
        assert isinstance(until(lambda: errors)[0], ConnectionError)
        assert query(demo.db, "SELECT status FROM payments") == [("PENDING",)]
        Path("provider-down").unlink()


def test_a_redelivery_after_a_charge_that_is_not_recorded_charges_once(demo, monkeypatch):
    demo.open_shop()
    charge = demo.providers.charge

    def lose_the_answer(*arguments, **named):
        monkeypatch.setattr(demo.providers, "charge", charge)
        assert charge(*arguments, **named)
        raise TimeoutError

    monkeypatch.setattr(demo.providers, "charge", lose_the_answer)
    with paying(demo, MESSAGE) as errors:
        assert isinstance(until(lambda: errors)[0], TimeoutError)
