"""An HTTP server for probes, with one request per connection.

It uses the client's own sockets, which work under gevent, and which no forked child keeps open.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import socket
from collections.abc import Callable
from http import HTTPStatus
from typing import Final

from logd_wire.errors import ConfigError
from logd_wire.platform.sockets import NO_SIGNAL
from logd_wire.redaction import without_login

from logd_client._health.endpoints import Endpoints, Response, text_response
from logd_client._transport import sockets

#: Beyond this, a new connection replaces the oldest, so that idle ones keep no probe out.
CONNECTIONS_MAX: Final = 64
HEAD_BYTES_MAX: Final = 16 * 1024
_CONNECTION_SECONDS: Final = 10.0
_ACCEPT_RETRY_SECONDS: Final = 0.1
_ADDRESS: Final = re.compile(r"([\w.-]+|\[[\w:.%]+\]):([0-9]{1,5})")
_REQUEST_LINE: Final = re.compile(rb"([A-Z]+) (/[^?\s]*)\S* HTTP/1\.[01]\r?\n")
_END_OF_HEAD: Final = re.compile(rb"\n\r?\n")


async def listen(address: str) -> tuple[sockets.Socket, str]:
    """A listening socket, and its address with the real port. Raises ConfigError."""
    found = _ADDRESS.fullmatch(address.strip()) if isinstance(address, str) else None
    if found is None or int(found[2]) > 65_535:
        raise ConfigError(
            f"{without_login(str(address))!r} is not an address",
            hint="write HOST:PORT, such as 0.0.0.0:8080",
        )
    try:
        endpoint, *_ = await sockets.resolve(found[0])
        with contextlib.ExitStack() as on_failure:
            listener = on_failure.enter_context(contextlib.closing(sockets.Socket(endpoint.family)))
            # On Windows, the option would let two processes have one port.
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, os.name != "nt")
            listener.bind(endpoint.where)
            listener.listen(CONNECTIONS_MAX)
            on_failure.pop_all()
    except OSError as error:
        raise ConfigError(
            f"cannot serve health checks at {address}: {error.strerror}",
            hint="give each process a free HOST:PORT of this machine",
        ) from error
    return listener, f"{found[1]}:{listener.getsockname()[1]}"


class Server:
    """The tasks that answer at one listening socket. Make it on its loop."""

    def __init__(self, listener: sockets.Socket, endpoints: Endpoints) -> None:
        self._listener, self._endpoints = listener, endpoints
        self._loop = asyncio.get_running_loop()
        self._connections: dict[asyncio.Task[None], sockets.Socket] = {}
        self._accepting = asyncio.create_task(self._accept(), name="logd-client health port")

    async def close(self) -> None:
        tasks = [self._accepting, *self._connections]
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        sockets.close(self._listener, self._loop)

    async def _accept(self) -> None:
        listener, loop = self._listener, self._loop
        while True:
            await _wait_for(listener, loop.add_reader, loop.remove_reader)
            try:
                descriptor, _ = listener._accept()  # type: ignore[attr-defined]
            except OSError:
                # The peer has left, or the process has no descriptor to spare.
                await asyncio.sleep(_ACCEPT_RETRY_SECONDS)
                continue
            if len(self._connections) >= CONNECTIONS_MAX:
                next(iter(self._connections)).cancel()
            peer = sockets.Socket(listener.family, descriptor)
            task = asyncio.create_task(self._serve(peer), name="logd-client health request")
            self._connections[task] = peer
            task.add_done_callback(lambda done: sockets.close(self._connections.pop(done), loop))

    async def _serve(self, peer: sockets.Socket) -> None:
        with contextlib.suppress(OSError):
            async with asyncio.timeout(_CONNECTION_SECONDS):
                request = _REQUEST_LINE.match(await self._read_head(peer))
                if request is None:
                    method, response = "", text_response(400, "not a request of HTTP/1.1")
                else:
                    method, path = (each.decode("latin-1") for each in request.groups())
                    response = await self._endpoints.respond(method, path)
                body = b"" if method == "HEAD" else response.body
                await self._write(peer, _head_of(response) + body)
                # Closing with unread input would reset the connection, and lose the response.
                peer.shutdown(socket.SHUT_WR)
                while await self._read(peer):
                    pass

    async def _read_head(self, peer: sockets.Socket) -> bytes:
        """Empty if it is cut off or too long."""
        head = b""
        while not _END_OF_HEAD.search(head):
            if len(head) >= HEAD_BYTES_MAX or not (piece := await self._read(peer)):
                return b""
            head += piece
        return head

    async def _read(self, peer: sockets.Socket) -> bytes:
        await _wait_for(peer, self._loop.add_reader, self._loop.remove_reader)
        return peer.recv(HEAD_BYTES_MAX)

    async def _write(self, peer: sockets.Socket, data: bytes) -> None:
        while data:
            await _wait_for(peer, self._loop.add_writer, self._loop.remove_writer)
            data = data[peer.send(data, NO_SIGNAL) :]


async def _wait_for(
    watched: sockets.Socket,
    add: Callable[[int, Callable[[], None]], object],
    remove: Callable[[int], object],
) -> None:
    ready = asyncio.Event()
    add(watched.fileno(), ready.set)
    try:
        await ready.wait()
    finally:
        remove(watched.fileno())


def _head_of(response: Response) -> bytes:
    lines = [
        f"HTTP/1.1 {response.status} {HTTPStatus(response.status).phrase}",
        f"Content-Type: {response.content_type}",
        f"Content-Length: {len(response.body)}",
        "Cache-Control: no-store",
        "Connection: close",
        *map(": ".join, response.headers),
    ]
    return "\r\n".join([*lines, "", ""]).encode()
