"""The schedules of a Django project, as `manage.py logd_worker` declares them on a real node."""

import contextlib
import subprocess
import sys
import uuid

import pytest
from logd_client import App

from tests.integration.cli.conftest import node
from tests.integration.django.test_backend import HAS_BACKPORT

__all__ = ["node"]

API = "django_tasks" if HAS_BACKPORT else "django.tasks"
PATH = "shop.tasks.report"


class Site:
    """A project with one task and two queues."""

    def __init__(self, node, folder):
        self.folder, self.environ = folder, node.environ | {"DJANGO_SETTINGS_MODULE": "conf"}
        self.environ["PYTHONDONTWRITEBYTECODE"] = "1"
        self.app = App(node.environ["LOGD_BOOTSTRAP"])
        self.old, self.new = (self.app.queue(uuid.uuid4().hex) for _ in "12")
        (folder / "shop").mkdir()
        (folder / "shop/__init__.py").touch()

    def start(self, tasks, *flags):
        """The log of a worker until it works or has failed."""
        (self.folder / "shop/tasks.py").write_text(
            f"from {API} import task\n@task(queue_name={self.new.name!r}, takes_context=True)\n"
            "def report(context, tenant=0, *, kind=''):\n    return [tenant, kind]\n"
        )
        backend = {"BACKEND": "logd_client.django.Backend", "OPTIONS": {"tasks": tasks}}
        backend["QUEUES"] = [self.old.name, self.new.name]
        apps = ["shop", "logd_client.django", *["django_tasks"] * HAS_BACKPORT]
        (self.folder / "conf.py").write_text(
            f"SECRET_KEY = 'x'\nTIME_ZONE = 'Asia/Tokyo'\nINSTALLED_APPS = {apps}\n"
            f"TASKS = {{'default': {backend}}}\n"
        )
        command = [sys.executable, "-m", "django", "logd_worker", *flags]
        self.worker = subprocess.Popen(
            command, cwd=self.folder, env=self.environ, stderr=subprocess.PIPE, text=True
        )
        log = ""
        while "working on" not in log and (line := self.worker.stderr.readline()):
            log += line
        return log


@pytest.fixture
def site(node, tmp_path):
    with contextlib.closing((site := Site(node, tmp_path)).app):
        yield site
    with site.worker:
        site.worker.kill()


def test_schedules_take_arguments_and_the_defaults_that_fit_them(site):
    further = {"acme": {"every": 60, "phase": 5, "args": (7,), "kwargs": {"kind": "full"}}}
    own = {"cron": "0 8 * * *", "args": [1], "schedules": further}
    log = site.start({"*": {"tz": "Asia/Tokyo", "overlap": "skip"}, PATH: own})
    assert "TIME_ZONE" not in log
    assert [(it.name, it.tz, it.phase, it.overlap, it.module) for it in site.new.schedules()] == [
        ("acme", None, 5, "skip", "shop.tasks"),
        (PATH, "Asia/Tokyo", None, "skip", "shop.tasks"),
    ]
    results = [site.new.run_schedule(name).result(timeout=30) for name in ("acme", PATH)]
    assert results == [[7, "full"], [1, ""]]


def test_a_worker_of_the_old_queue_moves_a_schedule_without_a_mark_and_names_the_zone(site):
    site.old.schedule(PATH, PATH, cron="0 8 * * *")
    site.old.schedule("by hand", PATH, cron="0 8 * * *")
    log = site.start({PATH: {"cron": "0 8 * * *"}}, "-Q", site.old.name)
    assert f"{PATH} ticks in UTC, not in TIME_ZONE Asia/Tokyo" in log
    assert [each.name for each in site.old.schedules()] == ["by hand"]
    assert [(each.name, each.next.hour) for each in site.new.schedules()] == [(PATH, 8)]


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"every": 60, "kwargs": {"typo": 1}}, "unexpected keyword argument 'typo'"),
        ({"args": [1]}, "'args' without a schedule"),
    ],
)
def test_a_worker_does_not_start_with_arguments_that_do_not_fit(site, options, words):
    assert words in site.start({PATH: options})
    assert site.worker.wait(30) == 2


def test_key_from_gives_schedules_and_enqueued_tasks_their_key(site):
    schedules = {"acme": {"cron": "0 0 29 2 *", "args": [7]}}
    site.start({PATH: {"key_from": "tenant", "schedules": schedules}})
    site.new.pause()
    site.new.run_schedule("acme")
    calls = "from shop.tasks import report as r; r.enqueue(1); r.enqueue(tenant='b'); r.enqueue()"
    command = [sys.executable, "-m", "django", "shell", "-c", calls]
    subprocess.run(command, cwd=site.folder, env=site.environ, check=True, timeout=60)
    assert [job.record.key for job in site.new.jobs("waiting")] == [b"7", b"1", b"b", b"0"]


def test_a_worker_refuses_a_key_from_that_is_no_argument(site):
    assert "it takes tenant, kind" in site.start({PATH: {"key_from": "context"}})
