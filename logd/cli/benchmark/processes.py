"""The processes a benchmark starts by itself: a node, and the two sides of the bare stream."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from typing import Any

from logd_wire.errors import BootstrapError, LogdError, NetworkError

from logd.cli.process.signals import deferred, ends_at_once
from logd.platform.alarms import known_signals

_START_SECONDS = 30.0
_STOP_SECONDS = 15.0
_ENDING = known_signals("SIGINT", "SIGTERM", "SIGHUP")


@contextlib.contextmanager
def unwinding_on_signals() -> Iterator[None]:
    """SIGTERM and SIGHUP unwind the stack as Ctrl-C does, so that children are ended."""

    def end(number: int, _frame: object) -> None:
        raise SystemExit(128 + number)

    with contextlib.ExitStack() as stack:
        if threading.current_thread() is threading.main_thread():
            for number in _ENDING:
                if ends_at_once(number):
                    stack.callback(signal.signal, number, signal.signal(number, end))
        yield


@contextlib.contextmanager
def _child(module: str, *arguments: str, **streams: Any) -> Iterator[subprocess.Popen[bytes]]:
    """A Python process that is killed afterwards and imports nothing from the current folder.

    It inherits blocked signals: Ctrl-C goes to the whole process group, and clients would wait
    for a node that ended before them. Other threads still take those signals, so their handlers
    are deferred until the child is sure to be killed.
    """
    with contextlib.ExitStack() as stack:
        with deferred():
            before = signal.pthread_sigmask(signal.SIG_BLOCK, _ENDING)
            try:
                command = [sys.executable, "-P", "-m", module, *arguments]
                process = stack.enter_context(subprocess.Popen(command, **streams))
                stack.callback(process.wait)
                stack.callback(process.kill)
            finally:
                signal.pthread_sigmask(signal.SIG_SETMASK, before)
        yield process


def free_port() -> int:
    """A port of the loopback interface that nobody listened on a moment ago."""
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        port: int = listener.getsockname()[1]
    return port


@contextlib.contextmanager
def own_node(data_dir: str | None) -> Iterator[str]:
    """A node in a child process; yields `host:port` once it answers.

    Its folder is made inside `data_dir` (None: where temporary files go) and removed afterwards.
    """
    with tempfile.TemporaryDirectory(
        prefix="logd-bench-", dir=data_dir, ignore_cleanup_errors=True
    ) as folder:
        port = free_port()
        log_path = os.path.join(folder, "node.log")
        serve = ["serve", "--port", str(port), "--data-dir", os.path.join(folder, "data")]
        with (
            open(log_path, "wb") as log,
            _child("logd", *serve, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process,
        ):
            wait_until_it_answers(f"127.0.0.1:{port}", process, log_path)
            yield f"127.0.0.1:{port}"


def wait_until_it_answers(address: str, process: subprocess.Popen[bytes], log_path: str) -> None:
    """Return when the node at `address` describes its cluster; raises when it does not come up."""
    from logd_client import Admin

    deadline = time.monotonic() + _START_SECONDS
    while True:
        if process.poll() is not None:
            raise BootstrapError(
                f"the node ended with code {process.returncode}: {_last_line(log_path)}"
            )
        try:
            with socket.create_connection(tuple_of(address), timeout=1):
                pass
            with Admin(address) as admin:
                admin.describe_cluster()
                return
        except (OSError, BootstrapError, NetworkError) as error:
            if time.monotonic() > deadline:
                raise BootstrapError(
                    f"the node at {address} did not answer within {_START_SECONDS:g} s: {error}"
                ) from None
            time.sleep(0.05)


def tuple_of(address: str) -> tuple[str, int]:
    """`host:port` as a pair."""
    host, _, port = address.rpartition(":")
    return host, int(port)


def _last_line(path: str) -> str:
    with contextlib.suppress(OSError), open(path, encoding="utf-8", errors="replace") as lines:
        text = [line.strip() for line in lines if line.strip()]
        return text[-1] if text else "it wrote nothing"
    return "its output is lost"


def stop(process: subprocess.Popen[bytes]) -> None:
    """SIGTERM, and SIGKILL when that does not end it."""
    if process.poll() is not None:
        return
    process.send_signal(signal.SIGTERM)
    try:
        process.wait(_STOP_SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def bare_messages_per_second(way: str, form: str, message_bytes: int, messages: int) -> float:
    """Throughput of the bare stream: `way` is `push` (client to server) or `pull`, `form` is
    `messages` or `bytes`."""
    module = "logd.cli.benchmark.bare"
    with _child(module, "serve", stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        assert server.stdout is not None
        port = server.stdout.readline().decode().strip()
        arguments = (way, form, port, str(message_bytes), str(messages))
        with _child(module, *arguments, stdout=subprocess.PIPE) as client:
            seconds, _ = client.communicate()
    if client.returncode:
        raise LogdError(f"the bare stream's client ended with code {client.returncode}")
    return messages / float(seconds)
