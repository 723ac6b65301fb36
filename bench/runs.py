"""One run: client processes write a topic and read it, while the server's CPU time is watched."""

from __future__ import annotations

import os
import select
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import asdict, dataclass, field, fields, replace
from threading import Timer
from typing import Any, Protocol

from bench.grid import Group, Lane
from bench.histogram import Histogram
from bench.interpreters import Interpreter, own
from bench.task import Outcome, Task
from tools.processes import Processes, kill_group

Document = dict[str, Any]

#: A worker is killed when it takes this much longer than its task says.
_GRACE_SECONDS = 120.0
_CHECK_SECONDS = 0.5


class RunError(Exception):
    """A run failed; the text is what the worker said last."""


@dataclass
class Running:
    """A server that runs, and the Python of its clients."""

    processes: Processes
    address: str
    python: Interpreter = field(default_factory=own)
    #: The figures of its warm-up rounds, by the kind of work.
    warm_ups: dict[object, list[list[float]]] = field(default_factory=dict)


class Assignment(Protocol):
    """What a worker is started with, such as a Task."""

    @property
    def seconds(self) -> float: ...

    def to_json(self) -> str: ...


class Child:
    """A process in a group of its own, which is told and answers in lines."""

    def __init__(
        self, command: Sequence[str], environment: Mapping[str, str] | None = None
    ) -> None:
        self._errors = tempfile.TemporaryFile("w+", errors="replace")  # noqa: SIM115
        self._process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            text=True,
            env={**os.environ, **(environment or {})},
            start_new_session=True,
        )

    @property
    def pid(self) -> int:
        return self._process.pid

    def line(self) -> str:
        """The worker's next line: `ready`, then its outcome."""
        assert self._process.stdout is not None
        line: str = self._process.stdout.readline()
        if not line:
            raise self._failure()
        return line

    def answer(self, check: Callable[[], None]) -> str:
        """The one line that follows a `go`. `check` can end the wait by raising."""
        assert self._process.stdout is not None
        while not select.select([self._process.stdout], [], [], _CHECK_SECONDS)[0]:
            check()
        return self.line()

    def go(self, word: str = "go") -> None:
        assert self._process.stdin is not None
        self._process.stdin.write(f"{word}\n")
        self._process.stdin.flush()

    def finish(self) -> None:
        """Let it check its counts and clean up."""
        self._process.communicate()
        if self._process.returncode:
            raise self._failure()

    def _failure(self) -> RunError:
        self._errors.seek(0)
        said = self._errors.read().strip()[-400:]
        return RunError(said or "a worker ended without a word or took too long")

    def close(self) -> None:
        with self._errors, self._process:
            kill_group(self._process)


class Worker(Child):
    """A client process that runs a driver, for a limited time."""

    def __init__(self, python: Interpreter, driver: str, task: Assignment) -> None:
        command = python.command(f"bench.drivers.{driver}", task.to_json())
        super().__init__(command, python.environment())
        self._limit = Timer(task.seconds + _GRACE_SECONDS, kill_group, [self._process])
        self._limit.daemon = True
        self._limit.start()

    def close(self) -> None:
        self._limit.cancel()
        super().close()


def run_lanes(group: Group, lanes: Sequence[Lane], running: Running) -> list[Document]:
    """A result for each lane. The lanes send alike, so one topic is written and each reads it."""
    shared = {each.name for each in fields(Task)} & {each.name for each in fields(Group)}
    task = Task(
        role="produce",
        address=running.address,
        topic=f"bench-{time.time_ns():x}",
        api=lanes[0].send,
        replicas=group.nodes,
        **{name: getattr(group, name) for name in shared},
    )
    about = {"task": asdict(task) | {"address": "", "topic": ""}}
    if task.rate:
        return [about | _run_paced(running, lane, task) for lane in lanes]
    produced, send_cpu = _run_together(running, lanes[0], _for_each_worker(task))
    reading = replace(task, role="consume", records=sum(each.all_records for each in produced))
    found = []
    for lane in lanes:
        tasks = _for_each_worker(replace(reading, api=lane.read, keep_topic=lane != lanes[-1]))
        read = _phase(*_run_together(running, lane, tasks))
        found.append(about | {"send": _phase(produced, send_cpu), "read": read})
    return found


def _for_each_worker(task: Task) -> list[Task]:
    return [replace(task, number=number) for number in range(task.workers)]


def _run_paced(running: Running, lane: Lane, task: Task) -> Document:
    """A producer and a consumer at the same time."""
    task = replace(task, topic=f"{task.topic}-{lane.name}")
    reading = replace(task, role="consume", api=lane.read, records=round(task.rate * task.seconds))
    (sent, read), cpu = _run_together(running, lane, [task, reading])
    return {"send": _phase([sent], cpu), "read": _phase([read], cpu)}


def _run_together(
    running: Running, lane: Lane, tasks: Sequence[Task]
) -> tuple[list[Outcome], Document]:
    """The outcomes, and the server's CPU seconds between the start signal and the last of them."""
    with ExitStack() as stack:
        workers = []
        for task in tasks:
            worker = stack.enter_context(closing(Worker(running.python, lane.driver, task)))
            worker.line()
            workers.append(worker)
        before = _server_cpu(running)
        for worker in reversed(workers):
            worker.go()
        outcomes = [Outcome.from_json(worker.line()) for worker in workers]
        used = {
            name: round(value - before[name], 4) for name, value in _server_cpu(running).items()
        }
        for worker in reversed(workers):
            worker.finish()
    return outcomes, used


def _server_cpu(running: Running) -> dict[str, float]:
    return {
        "server_cpu_seconds": running.processes.cpu_seconds(),
        "compiler_cpu_seconds": running.processes.compiler_seconds(),
    }


def _phase(outcomes: Sequence[Outcome], server_cpu: Document) -> Document:
    """Workers together: from the first start to the last end."""
    seconds = (max(o.end_ns for o in outcomes) - min(o.start_ns for o in outcomes)) / 1e9
    records = sum(o.records for o in outcomes)
    latency = Histogram()
    for outcome in outcomes:
        latency.merge(outcome.latency)
    return {
        "records": records,
        "seconds": round(seconds, 6),
        "records_per_second": round(records / seconds),
        "megabytes_per_second": round(sum(o.size for o in outcomes) / seconds / 1e6, 3),
        "client_cpu_seconds": round(sum(o.cpu_seconds for o in outcomes), 4),
        **server_cpu,
        "client_start_bytes": max(o.start_bytes for o in outcomes),
        "client_peak_bytes": max(o.peak_bytes for o in outcomes),
        "settings": outcomes[0].settings,
        "latency_ms": latency.summary_ms() or None,
        "client": outcomes[0].versions,
    }
