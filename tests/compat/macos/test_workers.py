"""Workers and their children without the calls that macOS lacks."""

import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.integration.jobs import test_processes
from tests.integration.jobs.test_child_processes import failure, have_ended, numbers_after
from tests.integration.jobs.test_processes import WORKER
from tools import like_macos

node, app, queue = (getattr(test_processes, name) for name in ("node", "app", "queue"))

TASKS = """
import os, signal, subprocess, sys, time
from logd_client import App

app = App()
task = app.queue(os.environ["QUEUE"]).task(process=True)

@task
def pid():
    return os.getpid()

@task
def crash():
    signal.raise_signal(signal.SIGKILL)

@task
def hang(scatters: bool = False):
    programs = [subprocess.Popen(["sleep", "120"], start_new_session=scatters).pid]
    if scatters:
        orphan = "import subprocess as s; print(s.Popen(['sleep', '120'], process_group=0).pid)"
        parent = subprocess.Popen([sys.executable, "-uc", orphan], stdout=subprocess.PIPE)
        programs.append(int(parent.stdout.readline()))
        parent.wait()
    print("started", os.getpid(), *programs, flush=True)
    time.sleep(120)
"""
#: The tests of workers that start processes or send signals.
FILES = ("child_processes", "child_programs", "processes")
#: These set a memory limit or adopt orphans. The tests here have what takes their place.
NEED_PROC = ("spins_leaks_or_segfaults", "above_its_memory", "no_descendant_outlives", "script")


@pytest.fixture
def worker(node, queue, tmp_path):
    (tmp_path / "tasks.py").write_text(TASKS)
    environ = like_macos.environment() | {"LOGD_BOOTSTRAP": node.grpc, "QUEUE": queue.name}

    def start(*options, wrapped=like_macos.wrapped):
        command = wrapped([sys.executable, *WORKER, "tasks", *options])
        pipes = dict.fromkeys(("stdout", "stderr"), subprocess.PIPE)
        process = subprocess.Popen(command, cwd=tmp_path, env=environ, text=True, **pipes)
        stack.enter_context(process)
        stack.callback(process.kill)
        return process

    with ExitStack() as stack:
        yield start


@pytest.mark.essential
def test_a_child_works_and_ends_with_its_program_at_the_time_limit(worker, queue):
    process = worker()
    child = queue.add("pid").result(30)
    added = queue.add("hang", time_limit=0.5)
    pids = numbers_after("started", process.stdout)
    assert pids[0] == child != process.pid
    assert failure(added).reason == "time_limit"
    assert have_ended(pids)


@pytest.mark.long
def test_with_ps_the_programs_of_other_groups_and_sessions_end_too(worker, queue):
    process = worker(wrapped=list)
    assert failure(queue.add("crash")).error == "ProcessError: the process was killed by SIGKILL"
    queue.add("hang", {"scatters": True})
    pids = numbers_after("started", process.stdout)
    process.kill()
    assert have_ended(pids)


@pytest.mark.long
def test_a_memory_limit_that_nothing_can_measure_is_refused(worker):
    process = worker("--max-memory", "100MB")
    assert "cannot be measured here" in process.communicate(timeout=30)[1]
    assert process.returncode == 2


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", FILES)
def test_the_tests_of_workers_pass(name):
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-m", ""]
    command += [f"tests/integration/jobs/test_{name}.py", "-k", f"not ({' or '.join(NEED_PROC)})"]
    environ = {key: value for key, value in os.environ.items() if not key.startswith("PYTEST_")}
    done = subprocess.run(
        like_macos.wrapped(command),
        cwd=Path(__file__).parents[3],
        env=like_macos.environment(environ),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
