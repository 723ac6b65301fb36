"""A proxy that delays each HTTP request: `python -m bench.tier.distance PORT SECONDS`.

It prints its own port. It copies inside the kernel, so that it takes little from the node.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import socket
import sys
import threading
import time
from collections.abc import Callable

_PIPE_BYTES = 1 << 20


def _copy(source: socket.socket, target: socket.socket, before_each: Callable[[], None]) -> None:
    out, into = os.pipe()
    if sys.platform == "linux":
        fcntl.fcntl(into, fcntl.F_SETPIPE_SZ, _PIPE_BYTES)
        with contextlib.suppress(OSError):
            while size := os.splice(source.fileno(), into, _PIPE_BYTES):
                before_each()
                while size:
                    size -= os.splice(out, target.fileno(), size)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)
    os.close(out)
    os.close(into)


def _serve(client: socket.socket, port: int, delay_s: float) -> None:
    # The first bytes after an answer begin the next request.
    answered = threading.Event()
    answered.set()

    def delay() -> None:
        if answered.is_set():
            answered.clear()
            time.sleep(delay_s)

    with client, socket.create_connection(("127.0.0.1", port)) as server:
        for each in (client, server):
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        back = threading.Thread(target=_copy, args=(server, client, answered.set), daemon=True)
        back.start()
        _copy(client, server, delay)
        back.join()


def main() -> None:
    port, delay_s = int(sys.argv[1]), float(sys.argv[2])
    with socket.create_server(("127.0.0.1", 0)) as listener:
        print(listener.getsockname()[1], flush=True)
        while True:
            client, _ = listener.accept()
            threading.Thread(target=_serve, args=(client, port, delay_s), daemon=True).start()


if __name__ == "__main__":
    main()
