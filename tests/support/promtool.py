"""Prometheus's own tool, which parses and evaluates queries and rules."""

import json
import shutil
import subprocess

from tests.support.needs import need

MISSING = "promtool is not installed (Debian: package promtool or prometheus)"


def promtool(*arguments):
    """Run it, and fail with what it printed."""
    need(shutil.which("promtool"), f"{MISSING}: ALERT RULES AND DASHBOARD QUERIES ARE NOT TESTED")
    done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def evaluate(folder, **document):
    """Run a file of rule tests."""
    path = folder / "alerts.json"
    path.write_text(json.dumps(document))
    promtool("test", "rules", path)
