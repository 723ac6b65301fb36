"""A sender and a worker. They live through all rounds, and so stay warm."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import cache
from itertools import count
from pathlib import Path

from bench.install import NotToBeHadError
from bench.runs import Child, Round, Running
from bench.task import Figures
from tools import npm

_SCRIPT = Path(__file__).with_name("client.mjs")
#: By figure: the jobs for each second of a round, and the orders that prepare its senders.
_WORKED = {
    "bulk": (5_000, ()),
    "crowd": (3_000, ("gather",)),
    "results": (2_000, ("gather", "listen")),
}
#: The same for a loop of `add`, which has no worker.
_SINGLE_JOBS = 1_000


@cache
def _package(checkout: Path) -> Path:
    """Build bullmq-logd, among whose tools are BullMQ and ioredis."""
    folder = checkout / npm.PACKAGE.name
    has_tools = (folder / "node_modules").exists()
    if not (has_tools or npm.run("ci", "--include=dev", "--ignore-scripts", cwd=folder) == 0):
        raise NotToBeHadError(f"npm cannot install the tools of {folder}")
    if npm.run("run", "--silent", "prepare", cwd=folder):
        raise NotToBeHadError(f"npm cannot build {folder}")
    return folder


@contextmanager
def bullmq(server: Running, seconds: float) -> Iterator[Round]:
    """A round fails if a job is lost or runs twice."""
    address = server.processes.grpc_address or server.address
    command = [*map(str, (npm.NODE, _SCRIPT, _package(server.checkout))), server.system, address]
    queues = (f"jobs-{number}" for number in count())

    def order(queue: str, jobs: int, *orders: tuple[Child, str]) -> float:
        """The clients carry them out at the same time. Returns jobs a second."""
        begin = time.monotonic()
        for client, name in orders:
            client.tell(f"{name} {queue} {jobs}")
        for client, _ in reversed(orders):
            client.line(server.processes.check)
        return jobs / (time.monotonic() - begin)

    def worked(figure: str) -> float:
        per_second, preparations = _WORKED[figure]
        queue, jobs = next(queues), round(seconds * per_second) or 1
        order(queue, jobs, (sender, "open"), (worker, "hire"))
        for name in preparations:
            order(queue, jobs, (sender, name))
        rate = order(queue, jobs, (worker, "work"), (sender, figure))
        order(queue, jobs, (worker, "dismiss"))
        order(queue, jobs, (sender, "remove"))
        return rate

    def one_round() -> Figures:
        figures = {figure: worked(figure) for figure in _WORKED}
        queue, jobs = next(queues), round(seconds * _SINGLE_JOBS) or 1
        order(queue, jobs, (sender, "open"))
        server.processes.settle()
        figures["single"] = order(queue, jobs, (sender, "single"))
        order(queue, jobs, (sender, "remove"))
        return figures

    with ExitStack() as stack:
        sender, worker = (stack.enter_context(closing(Child(command))) for _ in range(2))
        yield one_round
