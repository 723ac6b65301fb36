"""What an application sees. `manage.py shell` runs it beside a worker."""

import asyncio
import json
import os
import re
import threading
import time
import uuid
from datetime import timedelta
from pathlib import Path

from django.conf import settings
from django.core.management import CommandError, call_command, load_command_class
from django.test import SimpleTestCase, override_settings
from django.utils import timezone
from logd_client import Admin, JobFailedError

from shop import chores
from shop.api import Missing, tasks

SLUG = "[a-zA-Z0-9_-]{1,63}"


def ended(result):
    deadline = time.monotonic() + 60
    while not result.is_finished and time.monotonic() < deadline:
        time.sleep(0.02)
        result.refresh()
    return result


def signals_of(result):
    lines = map(json.loads, Path("signals").read_text().splitlines())
    return [line[1:] for line in lines if line[0] == result.id and line[1] != "task_enqueued"]


def changed(**options):
    default = settings.TASKS["default"]
    own = {"QUEUES": options.pop("QUEUES", default["QUEUES"])}
    own["OPTIONS"] = default["OPTIONS"] | options
    return override_settings(TASKS=settings.TASKS | {"default": default | own})


class Backend(SimpleTestCase):
    """One worker runs, for the queues `default` and `emails`."""

    def test_a_deduplicated_task_has_the_result_of_the_earlier_one(self):
        once = chores.once
        first, second, other = once.enqueue(1), once.enqueue(user=1), once.enqueue(2)
        assert first.id == second.id != other.id
        assert once.get_result(second.id).args == [1]
        assert tasks.default_task_backend.app.queue("idle").purge() == 2

    def test_arguments_and_results_are_json(self):
        sent = chores.echo.enqueue(1, (2, b"3"), job={"self": None})
        assert (sent.status, sent.attempts, sent.started_at) == ("READY", 0, None)
        assert f'"{sent.id}", "task_enqueued", "READY"' in Path("signals").read_text()
        result = chores.echo.get_result(ended(sent).id)
        value = [[1, [2, "3"]], {"job": {"self": None}}]
        assert (result.return_value, [result.args, result.kwargs]) == (value, value)
        assert result.started_at <= result.finished_at
        for moment in (result.enqueued_at, result.started_at, result.finished_at):
            assert abs(timezone.now() - moment) < timedelta(minutes=2)
        assert (result.attempts, result.errors, result.task) == (1, [], chores.echo)
        assert signals_of(result) == [
            ["task_started", "RUNNING", None, None],
            ["task_finished", "SUCCESSFUL", None, value],
        ]

    def test_a_returned_coroutine_runs_and_a_generator_fails(self):
        result = ended(chores.hidden_coroutine.enqueue())
        assert result.return_value == "shop.chores.hidden_coroutine"
        assert "never ran" in ended(chores.generator.enqueue()).errors[0].traceback

    def test_a_coroutine_is_retried_and_finishes_once(self):
        result = ended(asyncio.run(chores.flaky.aenqueue(1)))
        assert (result.return_value, result.attempts) == (result.id, 2)
        assert [error.exception_class for error in result.errors] == [chores.Declined]
        assert [each[1] for each in signals_of(result)] == ["RUNNING", "RUNNING", "SUCCESSFUL"]

    def test_the_last_attempt_fails_the_task(self):
        result = ended(chores.flaky.enqueue(9))
        assert (result.status, result.attempts) == ("FAILED", 2)
        assert [error.exception_class for error in result.errors] == [chores.Declined] * 2
        assert 'raise Declined(f"attempt' in result.errors[-1].traceback
        assert signals_of(result)[2:] == [["task_finished", "FAILED", "Declined", None]]

    def test_a_time_limit_or_a_bad_result_fails_the_task(self):
        for task in (chores.slow, chores.unstorable):
            result = ended(task.enqueue())
            assert result.status == signals_of(result)[-1][1] == "FAILED"
            assert issubclass(result.errors[0].exception_class, Exception)

    def test_a_task_of_another_backend_runs(self):
        assert ended(chores.elsewhere.using(backend="default").enqueue()).return_value == {
            "1": "one"
        }

    def test_a_task_runs_in_a_process(self):
        result = ended(chores.in_a_process.enqueue())
        pid, attempt = result.return_value
        assert (pid != int(os.environ["WORKER"]), attempt) == (True, 1)

    def test_a_task_is_retried_only_if_it_has_seen_its_time_limit(self):
        results = [ended(chores.overrun.enqueue(looks)) for looks in (False, True)]
        assert [(each.status, each.attempts) for each in results] == [("FAILED", 1), ("FAILED", 2)]

    def test_an_id_is_short_and_fits_a_url_whatever_the_queue(self):
        names = ["q" * 27, "q" * 28, "q" * 200 + "a", "q" * 200 + "b", "eu.mail", "a_" + "0" * 12]
        with changed(QUEUES=names):
            ids = [chores.echo.using(queue_name=name).enqueue().id for name in names]
        assert all(re.fullmatch(SLUG, each) for each in ids)
        # Another client id makes another App, which has not met these queues.
        for queues in (names, []):
            with changed(QUEUES=queues, client_id=f"reader-{len(queues)}"):
                found = [tasks.default_task_backend.get_result(each) for each in ids]
            assert [(each.id, each.task.queue_name) for each in found] == [
                *zip(ids, names, strict=True)
            ]

    def test_a_task_of_an_earlier_release_keeps_its_id(self):
        queue, job_id = tasks.default_task_backend.app.queue("default"), uuid.uuid4().hex
        queue.add("shop.chores.flaky", {"args": [0], "kwargs": {}}, id=job_id)
        result = ended(chores.flaky.get_result(f"default/{job_id}"))
        assert result.id == result.return_value == f"default/{job_id}"

    def test_a_broken_connection_outlives_no_task(self):
        for _ in range(2):
            assert ended(chores.query_and_break.enqueue()).status == "SUCCESSFUL"

    def test_priority_and_run_after_become_those_of_the_job(self):
        idle, due = chores.echo.using(queue_name="idle"), timezone.now() + timedelta(days=1)
        variants = [*(idle.using(priority=n) for n in (-100, 0, 100)), idle.using(run_after=due)]
        sent = [each.enqueue() for each in variants]
        assert [chores.echo.get_result(each.id).task for each in sent] == variants
        queue = tasks.default_task_backend.app.queue("idle")
        assert [job.id for job in queue.jobs("waiting")] == [x.id for x in sent[2::-1]]
        (delayed,) = queue.jobs("delayed")
        assert abs(delayed.due_ms / 1000 - due.timestamp()) < 60
        queue.get(delayed.id).cancel()
        assert ended(sent[-1]).errors[0].exception_class is JobFailedError

    def test_a_wrong_id_finds_and_creates_nothing(self):
        backend, sent = tasks.default_task_backend, chores.echo.enqueue()
        position = backend.app.queue("default").get(sent.id).position
        wrong = ["", "123", "default/", "default/x", "default/" + "x" * 999, f"default/{position}"]
        wrong += ["other/x", "a b/x", "/x", "\ud800/\ud800", "default/\ud800", "x" * 999 + "/x"]
        partition, offset = map(int, position.split("-"))
        wrong += [f"default-{at:x}x{offset:x}x{'0' * 12}" for at in (partition, 99)]
        wrong += [f"{label}-{'0' * 32}" for label in ("default", "other", "other_" + "0" * 12)]
        for queues in (["default"], []):
            for result_id in wrong:
                with changed(QUEUES=queues), self.assertRaises(Missing, msg=ascii(result_id)):
                    backend.get_result(result_id)
        with Admin(backend.options["bootstrap_servers"]) as admin:
            assert "other" not in str(admin.list_topics())

    def test_a_name_that_is_no_task_is_neither_imported_nor_run(self):
        queue = tasks.default_task_backend.app.queue("default")
        for name in ("shop.unlisted.run", "os.getpid"):
            added = queue.add(name, {"args": [], "kwargs": {}})
            with self.assertRaises(Missing):
                tasks.default_task_backend.get_result(f"default/{added.id}")
        ended(chores.echo.using(priority=-100).enqueue())
        assert not Path("imported").exists()
        assert queue.get(added.id).state != "done"

    def test_a_schedule_ticks_in_the_queue_of_its_task(self):
        events = tasks.default_task_backend.app.queue("emails").events("start", timeout=30)
        tick = next(it.id for it in events if it.kind == "done" and "tick@" in it.id)
        assert chores.tick.get_result(f"emails/{tick}").status == "SUCCESSFUL"
        lines = map(json.loads, Path("signals").read_text().splitlines())
        (seen,) = {line[0] for line in lines if not re.search("[0-9a-f]{32}", line[0])}
        result = chores.tick.get_result(seen)
        assert re.fullmatch(SLUG, seen)
        assert (result.id, result.status, result.task.queue_name) == (seen, "SUCCESSFUL", "emails")

    def test_threads_share_one_app(self):
        apps = [tasks.default_task_backend.app]
        thread = threading.Thread(target=lambda: apps.append(tasks.default_task_backend.app))
        thread.start()
        thread.join()
        assert apps[0] is apps[1]

    def test_the_concurrency_is_left_to_the_number_of_processes(self):
        parser = load_command_class("logd_client.django", "logd_worker").create_parser("", "")
        assert parser.parse_args(["--processes", "4"]).concurrency is None

    def test_wrong_settings_and_flags_are_explained(self):
        for options, flags, text in [
            ({"bootstrap": "x"}, [], "'bootstrap' is unknown"),
            ({"queues": {"emails": {"rate": 5}}}, [], "rate is 5"),
            ({"tasks": {"shop.gone": {}}}, [], "'shop.gone', which is no task"),
            ({"tasks": {"*": {"attempts": 0}}}, [], "attempts"),
            ({"imports": ["shop.gone"]}, [], "shop.gone"),
            ({}, ["-Q", "other"], "no queue 'other'"),
            ({}, ["--backend", "immediate"], "not logd_client.django.Backend"),
            ({}, ["--backend", "other"], "'other'"),
            ({}, ["--stop-timeout", "soon"], "such as 25s"),
            ({}, ["--admin", "8080"], "HOST:PORT"),
            ({}, ["-c", "0"], "concurrency"),
        ]:
            with changed(**options), self.assertRaisesMessage(CommandError, text):
                call_command("logd_worker", *flags)
        with changed(bootstrap="x"):
            assert [each.id for each in tasks.default_task_backend.check()] == ["logd.E001"]
        assert not list(tasks.default_task_backend.check())
        misplaced = {"default": settings.TASKS["default"] | {"database": "default"}}
        for unused, name in [
            (changed(queues={"*": {}, "emials": {"rate": "1/s"}}), "emials"),
            (override_settings(TASKS=misplaced), "database"),
        ]:
            with unused:
                [found] = tasks.default_task_backend.check()
            assert f"[{name!r}] has no effect" in found.msg
            assert found.is_serious() == (name == "emials")
