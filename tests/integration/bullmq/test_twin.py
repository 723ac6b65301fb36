"""BullMQ has the same jobs in the same states and order on Redis and on logd."""

import subprocess
import sys

import pytest


@pytest.mark.long
def test_generated_calls_with_killed_workers():
    command = [sys.executable, "-m", "tests.integration.bullmq.twin", "--seeds=0:200"]
    subprocess.run(command, check=True)
