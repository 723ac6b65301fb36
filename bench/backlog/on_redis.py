"""The runs of BullMQ on a Redis that writes its append-only file without syncs."""

from __future__ import annotations

import socket
import subprocess
import time
from functools import partial

from bench.backlog.filling import watch_filling
from bench.bullmq.rig import SCRIPT
from bench.runner import Figures
from bench.runs import RunError, Running
from tools import npm
from tools.processes import HOST, memory_bytes_of

_PATIENCE_S = 300
_COUNT = {"ids": b"LLEN bull:backlog:wait", "delays": b"ZCARD bull:backlog:delayed"}


def _ask(port: int, command: bytes) -> bytes:
    with socket.create_connection((HOST, port), _PATIENCE_S) as connection:
        connection.sendall(command + b"\r\n")
        with connection.makefile("rb") as answers:
            return answers.readline().strip()


def restart(kind: str, server: Running, jobs: int) -> Figures:
    """Memory is that of the main process, without the child that rewrites the file."""
    processes, port = server.processes, int(server.address.rpartition(":")[2])

    def restart_s(expected: int) -> float:
        processes.kill()
        begin = time.monotonic()
        processes.start_again()
        processes.wait_for_port(port)
        while (answer := _ask(port, _COUNT[kind])).startswith(b"-LOADING"):
            time.sleep(0.02)
        if answer != b":%d" % expected:
            raise RunError(f"{expected} jobs were sent, and Redis counts {answer!r}")
        return time.monotonic() - begin

    def peak() -> float:
        return (memory_bytes_of(processes.pids[0], "VmHWM") - before) / jobs

    figures = {"empty_s": restart_s(0)}
    before = memory_bytes_of(processes.pids[0])
    orders = processes.folder / "orders"
    orders.write_text(f"open backlog\n{kind} backlog {jobs}\nclose\n")
    with orders.open() as lines:
        command = [str(npm.NODE), str(SCRIPT), str(npm.PACKAGE), "redis", server.address]
        sender = subprocess.Popen(command, stdin=lines, stdout=subprocess.DEVNULL)
    figures |= watch_filling(sender, partial(_ask, port, b"SET neighbour x"))
    return figures | {"filled_bytes": peak(), "full_s": restart_s(jobs), "loaded_bytes": peak()}
