"""The sender and the workers of one lane on one queue."""

from __future__ import annotations

import os
import select
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Self

from bench.interpreters import Interpreter
from bench.jobs.lanes import Lane
from bench.jobs.tally import total
from bench.runs import Running
from tools.processes import Processes, ServerError, cpu_seconds_of, kill_group

_PATIENCE_S = 60.0


class Rig:
    """Its methods raise ServerError when a process ends or hangs."""

    def __init__(self, lane: Lane, server: Running, python: Interpreter | None = None) -> None:
        self.lane, self.server = lane, server
        self._python = python or lane.python
        self.folder = Path(tempfile.mkdtemp(prefix="jobs-", dir=server.processes.folder))
        self.queue = self.folder.name
        self.workers = Processes(self.folder)
        self._sender: subprocess.Popen[bytes] | None = None
        self._environment = {
            **self._python.environment(),
            **lane.variables,
            "BENCH_ADDRESS": lane.url(server.address),
            "BENCH_FOLDER": str(self.folder),
            "BENCH_QUEUE": self.queue,
        }

    def start_workers(self) -> None:
        command = self._python.command(*self.lane.worker.split())
        for number in range(self.lane.workers):
            self.workers.start(f"worker-{number}", command, self._environment)

    def start_sender(self) -> None:
        """Returns when its first jobs are sent."""
        self._sender = subprocess.Popen(
            self._python.command("bench.jobs.sender", self.lane.library, self.lane.send),
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={**os.environ, **self._environment},
            start_new_session=True,
        )
        self._wait_for_sender(0)

    def send(self, seconds: float, backlog: float) -> None:
        assert self._sender and self._sender.stdin
        self._sender.stdin.write(f"{seconds} {backlog}\n".encode())
        self._wait_for_sender(seconds)

    def _wait_for_sender(self, seconds: float) -> None:
        assert self._sender and self._sender.stdout
        output = self._sender.stdout
        if not select.select([output], [], [], seconds + _PATIENCE_S)[0] or not output.readline():
            raise ServerError("the sender has ended or hangs")

    def count(self, name: str) -> int:
        """The jobs that are `sent` or `handled` so far."""
        return total(self.folder, name)

    def cpu_seconds(self) -> dict[str, float]:
        return {
            "sender": cpu_seconds_of({self._sender.pid}) if self._sender else 0,
            "server": self.server.processes.cpu_seconds(),
            "worker": self.workers.cpu_seconds(),
        }

    def wait(self, what: str, holds: Callable[[], object]) -> None:
        deadline = time.monotonic() + _PATIENCE_S
        while not holds():
            self.workers.check()
            if time.monotonic() > deadline:
                raise ServerError(f"not within {_PATIENCE_S:g} s: {what}")
            time.sleep(0.02)

    def wait_handled(self, share: float = 1) -> None:
        sent = self.count("sent")
        self.wait(f"{sent} jobs are handled", lambda: self.count("handled") >= share * sent)
        if (handled := self.count("handled")) > sent:
            raise ServerError(f"{sent} jobs were sent, and {handled} handled")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.workers.kill()
        if self._sender:
            with self._sender:
                kill_group(self._sender)
