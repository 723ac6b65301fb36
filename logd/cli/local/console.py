"""Starting, finding and ending the console of a local cluster."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from pathlib import Path

from logd.cli.local import layout, processes
from logd.cli.local.console_socket import (
    MODULE,
    Say,
    listen_anywhere,
    url_at,
)
from logd.cli.options import CONSOLE_PORT_DEFAULT

_OF_CLUSTER = (*MODULE, "--cluster")
_STOP_SECONDS = 3.0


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
