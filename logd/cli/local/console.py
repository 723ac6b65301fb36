"""The console beside development nodes: a process that loads nothing before its first visitor.

Its standard input is the socket that listens, so its address is known before it runs.
"""

from __future__ import annotations

import contextlib
import os
import socket
import sys
import threading
import time
from collections.abc import Mapping
from pathlib import Path

from logd.cli.local import CONSOLE_PORT_DEFAULT, layout, processes
from logd.cli.local.console_socket import (
    MODULE,
    Say,
    listen_anywhere,
    url_at,
    wait_for_visitor,
)

_OF_CLUSTER = (*MODULE, "--cluster")
_STOP_SECONDS = 3.0
_LOOK_SECONDS = 0.2


def start(cluster: layout.LocalCluster, port: int | None, env: Mapping[str, str], say: Say) -> None:
    """Start the console of a cluster whose nodes run, unless it has one."""
    if running := url_of(cluster):
        if port in (None, 0) or running.endswith(f":{port}"):
            return
        stop(cluster)
    if port is None:
        is_usual = cluster.base_port == layout.BASE_PORT_DEFAULT
        port = CONSOLE_PORT_DEFAULT if is_usual and cluster.last_port < CONSOLE_PORT_DEFAULT else 0
    try:
        with listen_anywhere(port, say) as listener:
            _url_file(cluster).write_text(url_at(listener), encoding="utf-8")
            log = cluster.folder / "console.log"
            processes.start(_url_file(cluster), log, env, _OF_CLUSTER, stdin=listener.fileno())
    except OSError as error:
        say(f"there is no console: {error.strerror}")


def _url_file(cluster: layout.LocalCluster) -> Path:
    return cluster.folder / "console.url"


def url_of(cluster: layout.LocalCluster) -> str | None:
    """Where the cluster's console is; None: it does not run."""
    if process := processes.find(_url_file(cluster), _OF_CLUSTER):
        with process, contextlib.suppress(OSError):
            return _url_file(cluster).read_text(encoding="utf-8")
    return None


def stop(cluster: layout.LocalCluster) -> None:
    """End the cluster's console, if it runs."""
    if process := processes.find(_url_file(cluster), _OF_CLUSTER):
        with process:
            processes.end([process], _STOP_SECONDS)


# ---- the console's own process -------------------------------------------------------------------


def _end_with_parent(pid: int) -> None:
    while os.getppid() == pid:
        time.sleep(_LOOK_SECONDS)
    os._exit(0)


def _end_with_last_node(cluster: layout.LocalCluster) -> None:
    while found := next(filter(None, (processes.find(n.config) for n in cluster.nodes)), None):
        with found:
            found.ends_within(3_600)
    os._exit(0)


def _main(kind: str, *arguments: str) -> None:
    if kind == "--node":
        pid, bootstrap, *authorities = arguments
        threading.Thread(target=_end_with_parent, args=[int(pid)], daemon=True).start()
    elif cluster := layout.load(Path(arguments[0]).parent):
        bootstrap = ",".join(node.address for node in cluster.nodes)
        authorities = [str(cluster.ca)] * cluster.secure
        threading.Thread(target=_end_with_last_node, args=[cluster], daemon=True).start()
    else:
        return
    listener = socket.socket(fileno=0)
    wait_for_visitor(listener)

    from logd.cli.options import Invocation
    from logd.cli.terminal.log_format import log_to_stderr
    from logd.console.app import create_app
    from logd.console.server import serve

    log_to_stderr(Invocation(quiet=True))
    protocol = "SSL" if authorities else "PLAINTEXT"
    ca = "".join(authorities) or None
    with listener:
        serve(create_app(bootstrap, security_protocol=protocol, ssl_cafile=ca), listener.dup())


if __name__ == "__main__":
    _main(*sys.argv[1:])
