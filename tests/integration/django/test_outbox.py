"""The checks of project/shop/outbox_checks.py, under Django's test runner."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.integration.cli.conftest import node
from tests.integration.django.test_backend import BEFORE
from tests.support.databases import postgres

__all__ = ["node", "postgres"]

SETTINGS = """
DATABASES["default"] |= {database!r}
REAL_URL, TEST_URL = {urls!r}
TASKS = {{"default": {{"BACKEND": "logd_client.django.Backend", "QUEUES": []}}}}
TASKS["default"]["OPTIONS"] = {{"database": "default"}}
TASKS["immediate"] = TASKS["default"]
"""


@pytest.mark.parametrize("kind", ["sqlite", "postgres"])
def test_an_application_tests_its_outbox_and_its_tasks(node, tmp_path, request, kind):
    database, urls = {"TEST": {"NAME": "test.db"}}, ["sqlite:///no/shop.db", "sqlite:///test.db"]
    if kind == "postgres":
        server = request.getfixturevalue("postgres")
        database = {"ENGINE": "django.db.backends.postgresql", "NAME": "shop", "USER": "logd"}
        database |= {"PASSWORD": server.password, "HOST": "127.0.0.1", "PORT": server.port}
        urls = [server.url("shop"), server.url("test_shop")]
    shutil.copytree(Path(__file__).parent / "project", tmp_path, dirs_exist_ok=True)
    (tmp_path / "settings.py").write_text(BEFORE + SETTINGS.format(database=database, urls=urls))
    command = [sys.executable, "manage.py", "test", "--noinput", "shop.outbox_checks"]
    done = subprocess.run(
        command,
        cwd=tmp_path,
        env=node.environ,
        capture_output=True,
        text=True,
        timeout=100,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert "Ran 5 tests" in done.stderr
