"""The console's socket, and the thread that keeps it for `logd serve --dev`.

A node imports this before its first record, so it imports next to nothing.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
import subprocess
import sys
import threading
from collections.abc import Callable

from logd.platform.ports import check_not_served

MODULE = ("-m", "logd.cli.console_process")
_HOST = "127.0.0.1"
_STARTS_MAX = 5

Say = Callable[[str], None]


def listen(host: str, port: int) -> socket.socket:
    """A socket that takes connections. Raises OSError."""
    if host == "::" and not socket.has_dualstack_ipv6():
        host = "0.0.0.0"
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    check_not_served(family, (host, port))
    listener = socket.create_server((host, port), family=family, dualstack_ipv6=host == "::")
    # Connections inherit it. Without it the body of each answer waits for an acknowledgement.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return listener


def listen_anywhere(port: int, warn: Say) -> socket.socket:
    """Listen on loopback, at `port` or else at a free one. Raises OSError."""
    try:
        return listen(_HOST, port)
    except OSError as error:
        warn(f"the console cannot have port {port} ({os.strerror(error.errno or 0)})")
        return listen(_HOST, 0)


def url_at(listener: socket.socket) -> str:
    """What a browser is given."""
    return f"http://{_HOST}:{listener.getsockname()[1]}"


def wait_for_visitor(listener: socket.socket) -> None:
    """Return when a connection waits to be accepted."""
    poll = select.poll()
    poll.register(listener, select.POLLIN)
    poll.poll()


class NodeConsole:
    """The console of `logd serve --dev`. A thread of the node starts it at its first connection."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._child: subprocess.Popen[bytes] | None = None
        self._closed = False

    def offer(self, port: int, address: str, ca: str | None, warn: Say) -> str | None:
        """Listen for visitors of the node at `address`, and return the URL if that is possible.

        `ca` is None without TLS, and empty for the system's authorities.
        """
        try:
            listener = listen_anywhere(port, warn)
        except OSError as error:
            warn(f"there is no console: {error.strerror}")
            return None
        arguments = ["--node", str(os.getpid()), address, *([] if ca is None else [ca])]
        url = url_at(listener)
        work = (listener, arguments, warn)
        threading.Thread(target=self._run, args=work, name="console", daemon=True).start()
        return url

    def _run(self, listener: socket.socket, arguments: list[str], warn: Say) -> None:
        command = [sys.executable, "-P", *MODULE, *arguments]
        with listener, contextlib.suppress(OSError):
            for _ in range(_STARTS_MAX):
                wait_for_visitor(listener)
                with self._lock:
                    if self._closed:
                        return
                    self._child = subprocess.Popen(
                        command,
                        stdin=listener.fileno(),
                        stdout=subprocess.DEVNULL,
                        start_new_session=True,
                    )
                self._child.wait()
        warn("the console does not stay up; `logd console` starts another")

    def close(self) -> None:
        """End the console's process, if it was started."""
        with self._lock:
            self._closed = True
        if self._child is not None:
            # It holds no data, and its node has stopped.
            self._child.kill()
            self._child.wait()
