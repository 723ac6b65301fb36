"""Workers and their children under Wine. Each test is a program for Windows, which has the pids."""

import pytest

pytestmark = pytest.mark.long

TASKS = """
import os, subprocess, sys, time
import psutil
from logd_client import App

app = App()
queue = app.queue(os.environ["QUEUE"])
task = queue.task(process=True)

@task
def double(text: str):
    return [text * 2, os.getpid(), sys.prefix, sys.stdin.read()]

@task
def hang():
    sleeper = [sys.executable, "-c", "import time; time.sleep(120)"]
    program = subprocess.Popen(sleeper, creationflags=subprocess.DETACHED_PROCESS)
    print("started", os.getpid(), program.pid)
    time.sleep(120)

@task
def hold():
    print("started", os.getpid(), psutil.Process().ppid())
    while not os.path.exists("gate"):
        time.sleep(0.02)
    return "first"

@task
def leak():
    hoard = b"x" * (300 << 20)
    time.sleep(120)

@task
def crash():
    os._exit(7)
"""
SCENE = """
import atexit, os, pathlib, signal, subprocess, sys, threading
import psutil
from logd_client import App, JobFailedError

os.environ["QUEUE"] = sys.argv[1]
queue = App().queue(sys.argv[1])

def start(*options, python=sys.executable):
    worker = subprocess.Popen(
        [python, "-m", "logd", "worker", "run", "tasks", *options],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    atexit.register(worker.kill)
    # This ends a wait for a line that never comes, and the failure shows the lines that came.
    watchdog = threading.Timer(90, worker.kill)
    watchdog.daemon = True
    watchdog.start()
    return worker

def read_until(worker, text):
    for line in worker.stdout:
        print(line, end="", file=sys.stderr)
        if text in line:
            return line
    raise EOFError(text)

def started(worker):
    return [psutil.Process(int(pid)) for pid in read_until(worker, "started").split()[1:]]

def left(processes):
    return psutil.wait_procs(processes, 30)[1]

def failure(added):
    try:
        added.result(60)
    except JobFailedError as error:
        return error
"""


@pytest.fixture
def scene(windows, tmp_path):
    (tmp_path / "tasks.py").write_text(TASKS)
    return lambda source: windows.program(SCENE + source, tmp_path.name)


def test_a_child_of_a_virtual_environment_returns_its_result(scene):
    assert scene("""
import venv
venv.create("env", system_site_packages=True)
worker = start(python=os.path.abspath("env/Scripts/python.exe"))
text, pid, prefix, typed = queue.add("double", {"text": "\\u00e9\\r\\n" * 2000}).result(60)
print(text == "\\u00e9\\r\\n" * 4000, pid != worker.pid, os.path.basename(prefix), repr(typed))
""") == ["True True env ''"]


def test_a_child_is_killed_at_its_limits_with_its_program(scene):
    assert scene("""
worker, added = start("--max-memory", "200MiB"), queue.add("hang", time_limit=5)
processes = started(worker)
print(failure(added).reason, left(processes))
print(failure(queue.add("leak")).error)
print(failure(queue.add("crash")).error)
""") == [
        "time_limit []",
        "ProcessError: the run has exceeded the memory limit of 200 MiB",
        "ProcessError: the process has exited with code 7",
    ]


def test_a_killed_worker_leaves_no_process(scene):
    assert scene("""
worker, _ = start(), queue.add("hang")
processes = started(worker)
worker.kill()
print(left(processes))
""") == ["[]"]


def test_reload_lets_the_job_finish_and_ends_with_its_supervisor(scene):
    assert scene("""
worker, added = start("--reload"), queue.add("hold")
processes, source = started(worker), pathlib.Path("tasks.py")
source.write_text(source.read_text().replace("first", "second"))
read_until(worker, "stopping when")
pathlib.Path("gate").touch()
print(added.result(60), left(processes))
pathlib.Path("gate").unlink()
added, processes = queue.add("hold"), started(worker)
worker.kill()
read_until(worker, "stopping when")
pathlib.Path("gate").touch()
print(added.result(60), left(processes))
""") == ["first []", "second []"]


CTRL_C = """
import ctypes
ctypes.windll.kernel32.FreeConsole()
assert ctypes.windll.kernel32.AllocConsole()
ctypes.windll.kernel32.SetConsoleCtrlHandler(None, False)
signal.signal(signal.SIGINT, lambda *_: None)
worker, added = start(*OPTIONS), queue.add("hold")
processes = started(worker)
os.kill(0, signal.CTRL_C_EVENT)
read_until(worker, "stopping when")
"""


@pytest.mark.parametrize("options", [[], ["--reload"]], ids=["plain", "reload"])
def test_ctrl_c_for_the_whole_console_lets_the_job_finish(scene, options):
    assert scene(f"""OPTIONS = {options}{CTRL_C}
pathlib.Path("gate").touch()
print(added.result(60), worker.wait(30), left(processes))
""") == ["first 0 []"]


def test_a_second_ctrl_c_ends_the_worker_and_its_child(scene):
    assert scene(f"""OPTIONS = []{CTRL_C}
os.kill(0, signal.CTRL_C_EVENT)
print(worker.wait(30), left(processes))
""") == ["1 []"]
