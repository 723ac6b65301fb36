"""The runs on logd. Each queue has one partition."""

from __future__ import annotations

import os
import signal
import subprocess
import time

from logd_client import Admin, App, LogdError, Producer

from bench.backlog.filling import watch_filling
from bench.jobs.lanes import LANES
from bench.jobs.rig import Rig
from bench.runner import Figures
from bench.runs import RunError, Running
from tools.processes import memory_bytes_of

_QUEUE, _NEIGHBOUR = "backlog", "neighbour"
_PATIENCE_S = 300


def _create(server: Running, queue: str, settings: dict[str, str]) -> None:
    with Admin(server.address) as admin:
        admin.create_topic(queue, partitions=1, config={"queue": "true", **settings})
        admin.create_topic(f"{queue}-{_NEIGHBOUR}", partitions=1)


def _fill(server: Running, queue: str, kind: str, jobs: int) -> Figures:
    command = server.python.command("bench.backlog.sender", server.address, queue, kind, str(jobs))
    with Producer(server.address, linger_ms=0) as neighbour:

        def write() -> None:
            neighbour.send(f"{queue}-{_NEIGHBOUR}", b"x").result()

        write()
        sender = subprocess.Popen(command, env={**os.environ, **server.python.environment()})
        return watch_filling(sender, write)


def _served_s(address: str, jobs: int) -> float:
    """The time until the queue counts its jobs. New clients ask, so that no backoff adds to it."""
    begin = time.monotonic()
    while time.monotonic() < begin + _PATIENCE_S:
        try:
            with App(address, request_timeout_ms=500) as app:
                counts = app.queue(_QUEUE).counts()
                seconds = time.monotonic() - begin
        except LogdError:
            time.sleep(0.02)
            continue
        if counts.waiting + counts.delayed != jobs:
            raise RunError(f"{jobs} jobs were sent, and the queue has {counts}")
        return seconds
    raise RunError(f"the queue is not served within {_PATIENCE_S} s")


def _restart_s(server: Running, jobs: int) -> float:
    server.processes.kill()
    begin = time.monotonic()
    server.processes.start_again()
    for address in server.address.split(","):
        server.processes.wait_for_port(int(address.rpartition(":")[2]))
    return time.monotonic() - begin + _served_s(server.address, jobs)


def restart(kind: str, server: Running, jobs: int) -> Figures:
    _create(server, _QUEUE, {"queue.per_key": "1"} if kind == "keys" else {})
    figures = {"empty_s": _restart_s(server, 0)}
    before = memory_bytes_of(server.processes.pids[0])

    def peak() -> float:
        return (memory_bytes_of(server.processes.pids[0], "VmHWM") - before) / jobs

    figures |= _fill(server, _QUEUE, kind, jobs) | {"filled_bytes": peak()}
    return figures | {"full_s": _restart_s(server, jobs), "loaded_bytes": peak()}


def _lead_at_controller(server: Running) -> int:
    """The worst case: a controller has to be elected before the queue gets a leader."""
    deadline = time.monotonic() + _PATIENCE_S
    with Admin(server.address) as admin:
        while time.monotonic() < deadline:
            partition = admin.describe_topic(_QUEUE).partitions[0]
            controller = admin.describe_cluster().controller_id
            if controller is not None and len(partition.isr) == len(partition.replicas):
                if partition.leader == controller:
                    return controller
                admin.transfer_leader(_QUEUE, 0, controller)
            time.sleep(0.1)
    raise RunError("the controller does not come to lead the queue")


def _failover_s(server: Running, jobs: int) -> float:
    index = _lead_at_controller(server) - 1
    _served_s(server.address, jobs)
    others = server.address.split(",")
    del others[index]
    os.kill(server.processes.pids[index], signal.SIGKILL)
    return _served_s(",".join(others), jobs)


def failover(kind: str, server: Running, jobs: int) -> Figures:
    _create(server, _QUEUE, {})
    figures = {"empty_s": _failover_s(server, 0)}
    _restart_s(server, 0)
    _lead_at_controller(server)
    return figures | _fill(server, _QUEUE, kind, jobs) | {"full_s": _failover_s(server, jobs)}


def _rate(rig: Rig, jobs: int) -> float:
    """From the first tenth of the jobs to the last."""
    rig.start_workers()

    def reach(share: float) -> tuple[int, float]:
        rig.wait(f"{share:.0%} are handled", lambda: rig.count("handled") >= share * jobs)
        return rig.count("handled"), time.monotonic()

    (first, begin), *_, (last, end) = (reach(tenths / 10) for tenths in range(1, 10))
    return (last - first) / (end - begin)


def work_off(kind: str, server: Running, jobs: int) -> Figures:
    figures = {}
    for name, settings in (("plain", {}), ("fair", {"queue.fair": "true"})):
        with Rig(LANES["logd-coroutine"], server) as rig:
            _create(server, rig.queue, settings)
            _fill(server, rig.queue, kind, jobs)
            figures[name] = _rate(rig, jobs)
    return figures
