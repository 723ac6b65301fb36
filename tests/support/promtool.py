"""Prometheus's own tool, which parses and evaluates queries and rules."""

import json
import os
import shutil
import subprocess

import pytest

MISSING = "promtool is not installed (Debian: package promtool or prometheus)"


def promtool(*arguments):
    """Run it, and fail with what it printed. Without it, CI fails and others skip."""
    if shutil.which("promtool") is None:
        if os.environ.get("CI"):
            pytest.fail(MISSING)
        pytest.skip(f"{MISSING}: ALERT RULES AND DASHBOARD QUERIES ARE NOT TESTED")
    done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def evaluate(folder, **document):
    """Run a file of rule tests."""
    path = folder / "alerts.json"
    path.write_text(json.dumps(document))
    promtool("test", "rules", path)
