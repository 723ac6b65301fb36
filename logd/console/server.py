"""The console as the work of a process: uvicorn on a socket that listens already."""

from __future__ import annotations

import logging
import signal
import socket
from collections.abc import Callable
from types import FrameType
from typing import Final

import uvicorn
from logd_wire.errors import ConfigError
from logd_wire.platform.secret_files import secret_path
from logd_wire.text import NotText, read_text

from logd.console.app import Console

#: How long changes that are under way may take after SIGTERM.
_STOP_S: Final = 10


class _Server(uvicorn.Server):
    def __init__(self, config: uvicorn.Config, console: Console) -> None:
        super().__init__(config)
        self._console = console

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        self._console.end_streams()
        super().handle_exit(sig, frame)


def serve(
    console: Console,
    listener: socket.socket,
    *,
    cert: str | None = None,
    key: str | None = None,
    ready: Callable[[], None] = lambda: None,
) -> None:
    """Serve until SIGTERM or SIGINT. Raises ConfigError if `cert` and `key` cannot be used."""
    config = uvicorn.Config(
        console,
        log_config=None,
        access_log=False,
        server_header=False,
        lifespan="on",
        ws="none",
        timeout_graceful_shutdown=_STOP_S,
    )
    for library in ("uvicorn", "httpx2", "httpcore2"):
        logging.getLogger(library).setLevel(logging.WARNING)
    try:
        if cert is None:
            config.load()
        else:
            with secret_path(f"{read_text(cert)}\n{read_text(key or cert)}".encode()) as path:
                config.ssl_certfile = path
                config.load()
    except (OSError, NotText) as error:
        raise ConfigError(
            f"cannot use the certificate {cert} with the key {key}: "
            f"{getattr(error, 'strerror', None) or error}",
            hint="give a certificate and its unencrypted key in PEM",
        ) from None
    server = _Server(config, console)
    # uvicorn raises the signal again when it has stopped, which would change the exit code.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, server.handle_exit)
    ready()
    server.run([listener])
