"""The sender and the worker of one lane. They live through all rounds, and so stay warm."""

from __future__ import annotations

import select
import subprocess
import time
from itertools import count
from pathlib import Path

from bench.runner import Figures
from bench.runs import RunError, Running
from tools import npm
from tools.processes import cpu_seconds_of, kill_group

SCRIPT = Path(__file__).with_name("client.mjs")
_PATIENCE_S = 120.0
#: Jobs of `addBulk` for each one of `add`.
_BULK_SHARE = 10


class Rig:
    """Its methods raise RunError when a client ends or hangs, or a job is lost or repeated."""

    def __init__(self, system: str, server: Running) -> None:
        self._server = server.processes
        self._queues = (f"jobs-{number}" for number in count())
        self._queue, self._jobs = "", 0
        self._clients = {
            role: subprocess.Popen(
                [npm.NODE, SCRIPT, npm.PACKAGE, system, server.address],
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                start_new_session=True,
            )
            for role in ("sender", "worker")
        }

    def measure(self, jobs: int) -> Figures:
        """One round: jobs a second, and as `PHASE.PROCESS` the microseconds of CPU time per job."""
        self._open(jobs)
        figures = self._timed("bulk", sender="bulk")
        self._order(worker="hire")
        figures |= self._timed("work", worker="work")
        self._order(worker="dismiss")
        self._order(sender="remove")

        self._open(jobs)
        self._order(worker="hire")
        figures |= self._timed("both", worker="work", sender="bulk")
        self._order(worker="dismiss")
        self._order(sender="remove")

        self._open(jobs // _BULK_SHARE)
        figures |= self._timed("single", sender="single")
        self._order(sender="remove")
        self._server.settle()
        return figures

    def _open(self, jobs: int) -> None:
        self._queue, self._jobs = next(self._queues), jobs
        self._order(sender="open")
        self._server.settle()

    def _order(self, **orders: str) -> None:
        """The clients carry them out at the same time."""
        for role, order in orders.items():
            pipe = self._clients[role].stdin
            assert pipe
            pipe.write(f"{order} {self._queue} {self._jobs}\n".encode())
        for role, order in reversed(orders.items()):
            pipe = self._clients[role].stdout
            assert pipe
            if not select.select([pipe], [], [], _PATIENCE_S)[0] or not pipe.readline():
                raise RunError(f"the {role} has ended or hangs at {order!r}")

    def _cpu_seconds(self) -> Figures:
        used = {role: cpu_seconds_of({client.pid}) for role, client in self._clients.items()}
        return used | {"server": self._server.cpu_seconds()}

    def _timed(self, phase: str, **orders: str) -> Figures:
        before, begin = self._cpu_seconds(), time.monotonic()
        self._order(**orders)
        return {phase: self._jobs / (time.monotonic() - begin)} | {
            f"{phase}.{name}": (used - before[name]) / self._jobs * 1e6
            for name, used in self._cpu_seconds().items()
        }

    def close(self) -> None:
        for client in self._clients.values():
            with client:
                kill_group(client)
