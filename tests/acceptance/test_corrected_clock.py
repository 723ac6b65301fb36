"""A queue that was idle while its node's clock was corrected is restored with its deadlines."""

import os
import time

import pytest
from logd_client import App

from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.nodes import RealNode, environment

pytestmark = pytest.mark.acceptance

A_WEEK_BEHIND = """
import time

real_ns = time.time_ns
time.time_ns = lambda: real_ns() - 7 * 86_400 * 10**9
"""


def test_a_restore_after_a_correction_keeps_delays_and_ttls(tmp_path):
    (tmp_path / "sitecustomize.py").write_text(A_WEEK_BEHIND)
    path = os.pathsep.join(filter(None, [str(tmp_path), environment().get("PYTHONPATH")]))
    shell, backup = Shell(clean_environ(tmp_path)), str(tmp_path / "backup")
    with (
        RealNode(tmp_path / "old", settings={"PYTHONPATH": path}) as node,
        App(node.address) as app,
    ):
        config = ["-c", "queue=true", "-c", "message.timestamp.after.max.ms=30d"]
        shell.out("-b", node.address, "topic", "create", "q", "-p", "1", *config)
        app.queue("q").add("task", {}, id="delayed", delay=3_600)
        app.queue("q").add("task", {}, ttl=3_600)
        assert app.queue("q").counts().delayed == 1
        node.stop()
        node.unset("PYTHONPATH")
        node.start()
        assert app.queue("q").counts().delayed == 1
        shell.out("-b", node.address, "backup", "create", backup)
    with RealNode(tmp_path / "new") as node, App(node.address) as app:
        shell.out("-b", node.address, "backup", "restore", backup)
        counts = app.queue("q").counts()
        assert (counts.delayed, counts.waiting, counts.failed) == (1, 1, 0)
        assert 3_000 < app.queue("q").get("delayed").due_ms / 1000 - time.time() < 3_600
