"""The client's sockets: where an address leads, connecting, and closing."""

from __future__ import annotations

import _socket
import asyncio
import contextlib
import errno
import re
import socket
from typing import Any, Final, NamedTuple
from urllib.parse import unquote

from logd_wire.platform.sockets import UNIX_FAMILY, NativeSocket, connect_error, suppress_sigpipe

from logd_client import _fork, _threads
from logd_client._transport.security import is_socket_file

#: Prefixes of gRPC's naming that an address may have.
_SCHEME: Final = re.compile(r"^(dns://[^/]*/|(dns|ipv4|ipv6):(?=.*:))")


class Socket(NativeSocket):
    """A socket that gevent does not know, and that no forked child keeps open."""

    def __init__(self, family: int, descriptor: int | None = None) -> None:
        if descriptor is None:
            descriptor = _fork.new_socket(family).detach()
        super().__init__(family, socket.SOCK_STREAM, 0, descriptor)
        self.setblocking(False)
        suppress_sigpipe(self)
        self._generation = _fork.current.number

    @property
    def is_open(self) -> bool:
        """False in a child too, which must leave the loop alone: its selector is the parent's."""
        return self._generation == _fork.current.number and self.fileno() >= 0

    def close(self) -> None:
        _fork.before_close(self.fileno())
        super().close()

    def __del__(self) -> None:
        self.close()


class Duplicate(Socket):
    """A second descriptor of a socket. It is open for as long as anybody refers to it."""

    def __init__(self, first: Socket) -> None:
        super().__init__(first.family, _fork.duplicate(first.fileno()))


class Endpoint(NamedTuple):
    """One of the places that an address stands for."""

    family: int
    where: Any


def host_and_port(address: str) -> tuple[str, int]:
    host, _, port = _SCHEME.sub("", address).rpartition(":")
    return host.strip("[]"), int(port)


async def resolve(address: str) -> list[Endpoint]:
    """Where `address` leads at this moment. Raises OSError."""
    if is_socket_file(address):
        if UNIX_FAMILY is None:
            raise OSError(errno.EAFNOSUPPORT, "this system has no Unix sockets: use host:port")
        return [Endpoint(UNIX_FAMILY, "/" + unquote(address[len("unix:") :]).lstrip("/"))]
    host, port = host_and_port(address)
    if host.lower() == "localhost":
        return [
            Endpoint(socket.AF_INET, ("127.0.0.1", port)),
            Endpoint(socket.AF_INET6, ("::1", port)),
        ]
    for family in (socket.AF_INET, socket.AF_INET6):
        with contextlib.suppress(OSError, ValueError):
            socket.inet_pton(family, host)
            return [Endpoint(family, (host, port))]
    return await _look_up(host, port)


async def _look_up(host: str, port: int) -> list[Endpoint]:
    """On a thread that nobody joins: an executor would hold the end of the process up."""
    found = _threads.future()
    # Text would import a codec on that thread, and a child forked meanwhile would wait for it.
    name = host.encode() if host.isascii() else host

    def look_up() -> None:
        if found.set_running_or_notify_cancel():
            try:
                found.set_result(_socket.getaddrinfo(name, port, 0, socket.SOCK_STREAM))
            except OSError as error:
                found.set_exception(error)
            except ValueError:
                found.set_exception(socket.gaierror(socket.EAI_NONAME, "not a host name"))

    try:
        _threads.thread(look_up, "logd-client-lookup").start()
    except RuntimeError:
        # The process ends and starts no threads, but still has records to deliver.
        look_up()
    return [Endpoint(family, where) for family, *_, where in await asyncio.wrap_future(found)]


async def connect(endpoint: Endpoint) -> Socket:
    """A connected socket that does not block, to be given to `close`. Raises OSError."""
    loop = asyncio.get_running_loop()
    made = Socket(endpoint.family)
    try:
        if endpoint.family == UNIX_FAMILY:
            made.connect(endpoint.where)
            return made
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(BlockingIOError):
            made.connect(endpoint.where)
        writable = asyncio.Event()
        loop.add_writer(made.fileno(), writable.set)
        await writable.wait()
        loop.remove_writer(made.fileno())
        if code := made.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise connect_error(code)
    except BaseException:
        close(made, loop)
        raise
    return made


def close(connected: Socket, loop: asyncio.AbstractEventLoop) -> None:
    """Idempotent."""
    if not connected.is_open:
        return
    if not loop.is_closed():
        loop.remove_reader(connected.fileno())
        loop.remove_writer(connected.fileno())
    # The peer sees the end even if a child that was forked by C code holds a copy.
    with contextlib.suppress(OSError):
        connected.shutdown(socket.SHUT_RDWR)
    connected.close()
