"""What a machine lacks is a skip for a developer, and a failure in CI."""

import os
import subprocess
import sys

import pytest

from tests.architecture.sources import ROOT
from tests.support.needs import IS_LINUX, need, need_program
from tools import like_macos


@pytest.mark.parametrize(("ci", "outcome"), [("", "Skipped"), ("true", "Failed")])
def test_a_lack_ends_the_test_with_its_reason(monkeypatch, ci, outcome):
    monkeypatch.setenv("CI", ci)
    with pytest.raises(BaseException, match="no no-such-program: install its-package") as ended:
        need_program("no-such-program", "its-package")
    assert ended.typename == outcome


def test_what_is_there_ends_nothing(monkeypatch):
    monkeypatch.setenv("CI", "true")
    need(True, "is not said")
    assert need_program("sh").endswith("/sh")


def test_linux_is_known_by_its_calls():
    assert hasattr(os, "sched_getaffinity") == IS_LINUX


def test_another_system_skips_in_ci_too():
    program = "from tests.support.needs import need_linux; need_linux('epoll')"
    environ = like_macos.environment({**os.environ, "CI": "true"})
    command = [sys.executable, "-c", program]
    done = subprocess.run(command, cwd=ROOT, env=environ, capture_output=True, check=False)
    assert b"Skipped: only Linux has epoll" in done.stderr
