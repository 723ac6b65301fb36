"""The console beside development nodes: a process that loads nothing before its first visitor.

Its standard input is the socket that listens, so its address is known before it runs. Its
arguments are `--node PID ADDRESS [CA]`, or `--cluster` and a file in the cluster's folder.
"""

from __future__ import annotations

import os
import socket
import sys
import threading
import time
from pathlib import Path

from logd.cli.local import layout, processes
from logd.cli.local.console_socket import wait_for_visitor

_LOOK_SECONDS = 0.2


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
        # It listens on loopback, and answers to no other name.
        app = create_app(bootstrap, insecure=True, security_protocol=protocol, ssl_cafile=ca)
        serve(app, listener.dup())


if __name__ == "__main__":
    _main(*sys.argv[1:])
