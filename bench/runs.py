"""A running server, and the processes of its clients."""

from __future__ import annotations

import json
import os
import select
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from bench.interpreters import ROOT, Interpreter, of_checkout
from bench.task import Figures, Task
from tools.processes import Processes, kill_group

#: Measures once.
Round = Callable[[], Figures]

PATIENCE_S = 300
_CHECK_S = 0.5


class RunError(Exception):
    """A client has failed, or its messages do not add up."""


@dataclass
class Running:
    """A server that runs."""

    processes: Processes
    #: HOST:PORT for each node, with commas between them. A node of logd is HOST:KAFKA:AMQP.
    address: str
    system: str = "logd"
    #: Whose clients it is measured with.
    checkout: Path = ROOT

    def addresses(self, port: str) -> list[str]:
        """Of `kafka`, `grpc` or `amqp`, in the order of the nodes."""
        if port == "grpc":
            return self.processes.grpc_address.split(",")
        nodes = [address.split(":") for address in self.address.split(",")]
        return [f"{node[0]}:{node[1 if port == 'kafka' else -1]}" for node in nodes]

    def drive(self, driver: str, task: Task) -> Figures:
        """Run a module of `bench.drivers` to its end."""
        with closing(start_driver(of_checkout(self.checkout), driver, task.to_json())) as child:
            figures: Figures = json.loads(child.line(self.processes.check))
        return figures


class Child:
    """A process in a group of its own, which answers each line of its input with one line."""

    def __init__(
        self, command: Sequence[str], environment: Mapping[str, str] | None = None
    ) -> None:
        self._errors = tempfile.TemporaryFile("w+", errors="replace")  # noqa: SIM115
        self._process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            bufsize=0,
            env={**os.environ, **(environment or {})},
            start_new_session=True,
        )

    @property
    def pid(self) -> int:
        return self._process.pid

    def tell(self, line: str) -> None:
        assert self._process.stdin is not None
        self._process.stdin.write(f"{line}\n".encode())

    def line(self, check: Callable[[], None] = lambda: None) -> str:
        """`check` can end the wait by raising: a client may wait for a dead server without end."""
        assert self._process.stdout is not None
        deadline = time.monotonic() + PATIENCE_S
        while not select.select([self._process.stdout], [], [], _CHECK_S)[0]:
            check()
            if time.monotonic() > deadline:
                raise RunError(f"a client has not answered within {PATIENCE_S} s")
        if line := self._process.stdout.readline():
            return line.decode()
        self._errors.seek(0)
        raise RunError(self._errors.read().strip()[-400:] or "a client has ended without a word")

    def close(self) -> None:
        with self._errors, self._process:
            kill_group(self._process)


def start_driver(python: Interpreter, driver: str, *arguments: str) -> Child:
    return Child(python.command(f"bench.drivers.{driver}", *arguments), python.environment())
