"""Tasks and records in Django's transactions. `manage.py test` runs it."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

from django.conf import settings
from django.db import connection, transaction
from django.test import TestCase, TransactionTestCase
from logd_client import Producer
from logd_client.sql import Database, Outbox, unsent

from shop import chores
from shop.api import Missing, tasks
from shop.checks import changed


class RolledBack(TestCase):
    """No relay runs, and the application's own database does not exist."""

    def test_a_record_is_seen_in_the_transaction(self):
        Outbox(Database(settings.REAL_URL)).add(connection, "orders", "tea")
        assert [row.value for row in unsent(connection)] == [b"tea"]

    def test_a_task_has_a_result_before_it_is_relayed(self):
        chores.echo.enqueue(6)
        result = chores.echo.get_result(chores.echo.using(priority=3).enqueue(7).id)
        assert (result.status, result.args, result.task.priority) == ("READY", [7], 3)
        assert [row.job for row in unsent(connection)] == ["shop.chores.echo"] * 2
        with self.assertRaises(Missing):
            chores.echo.get_result("default/%")
        connection.cursor().execute("UPDATE logd_outbox SET failed = 1, error = 'too large'")
        result.refresh()
        assert (result.status, result.errors[0].traceback) == ("FAILED", "too large")

    async def test_a_coroutine_enqueues(self):
        sent = await chores.echo.aenqueue(7)
        assert (await chores.echo.aget_result(sent.id)).args == [7]

    def test_an_unknown_database_is_reported(self):
        with changed(database="other"):
            assert "not a key of DATABASES" in next(tasks.task_backends["default"].check()).msg


class Committed(TransactionTestCase):
    """A relay adds the jobs."""

    def test_only_committed_tasks_reach_the_queue(self):
        with contextlib.suppress(KeyError), transaction.atomic():
            lost = chores.echo.enqueue("lost")
            raise KeyError
        with transaction.atomic():
            inside = chores.echo.enqueue("inside")
        outside = chores.echo.enqueue("outside")
        with (
            Database(settings.TEST_URL) as db,
            ThreadPoolExecutor() as threads,
            Producer() as producer,
        ):
            relay = threads.submit(Outbox(db).relay, producer)
            while connection.cursor().execute("SELECT 1 FROM logd_outbox").fetchall():
                with contextlib.suppress(TimeoutError):
                    relay.result(0.02)
        found = [chores.echo.get_result(each.id).args for each in (inside, outside)]
        assert found == [["inside"], ["outside"]]
        with self.assertRaises(Missing):
            lost.refresh()
