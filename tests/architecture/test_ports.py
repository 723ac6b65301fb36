"""The ports that tests give to their nodes."""

import subprocess
import sys

from tests.support.nodes import ROOT, environment

TAKES_PORTS = """
import sys
from tests.support.nodes import free_port
print(*(free_port() for _ in range(250)), flush=True)
sys.stdin.read()
"""

COUNTS_DESCRIPTORS = """
import os
from tests.support.nodes import free_port
for _ in range(2):
    for _ in range(600):
        free_port()
    print(len(os.listdir("/dev/fd")))
"""


def a_run(script=TAKES_PORTS):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    alone = environment(PYTEST_XDIST_WORKER_COUNT="1", PYTEST_XDIST_WORKER="gw0")
    return subprocess.Popen([sys.executable, "-c", script], cwd=ROOT, env=alone, **pipes)


def test_two_runs_on_one_machine_get_different_ports_before_any_is_bound():
    with a_run() as first, a_run() as second:
        ports = first.stdout.readline().split() + second.stdout.readline().split()
    assert len(set(ports)) == 500


def test_a_long_run_gives_its_oldest_claims_back():
    with a_run(COUNTS_DESCRIPTORS) as run:
        earlier, later = run.stdout.read().split()
    assert earlier == later
