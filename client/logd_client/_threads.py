"""Threads, locks and events that also work where gevent or eventlet has patched `threading`.

There, `threading.Thread` is a greenlet: an event loop inside of one would block
all the others. The client's threads are therefore threads of the system, its locks are native and
never held across a switch, and a greenlet that waits for the client does so on a socket.
"""

from __future__ import annotations

import _socket
import _thread
import contextlib
import socket
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, Protocol

from logd_wire.platform.sockets import native_pair


class Thread(Protocol):
    """What the client uses of `threading.Thread`."""

    def start(self) -> None: ...
    def join(self, timeout: float | None = None) -> None: ...
    def is_alive(self) -> bool: ...


class Event(Protocol):
    """What the client uses of `threading.Event`."""

    def set(self) -> None: ...
    def is_set(self) -> bool: ...
    def wait(self, timeout: float | None = None) -> bool: ...


def _native(name: str) -> Any:
    """A function of `_thread` as Python made it."""
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    if gevent is not None and gevent.is_module_patched("_thread"):
        return gevent.get_original("_thread", name)
    if eventlet is not None and eventlet.is_monkey_patched("thread"):
        return getattr(eventlet.original("_thread"), name)
    return getattr(_thread, name)


def are_green() -> bool:
    """Whether `threading` makes greenlets."""
    return _native("start_new_thread") is not _thread.start_new_thread


def thread(target: Callable[[], object], name: str) -> Thread:
    """A daemon thread of the system, not started."""
    if are_green():
        return _NativeThread(target)
    return threading.Thread(target=target, name=name, daemon=True)


def start_native(target: Callable[[], object]) -> None:
    """Start a daemon thread without the locks of `threading`, as a signal handler must."""
    _NativeThread(target).start()


def sleep_native(seconds: float) -> None:
    """Block this thread of the system. gevent's `sleep` would give it a hub, and a daemon thread
    that is inside of one can crash the interpreter's exit."""
    with (held := lock()):
        held.acquire(timeout=seconds)


def ident() -> int:
    """The identifier of the calling thread of the system."""
    return int(_native("get_ident")())


def lock() -> threading.Lock:
    """A lock between threads of the system."""
    made: threading.Lock = _native("allocate_lock")()
    return made


def owned_lock() -> Any:
    """A reentrant lock between threads of the system."""
    return _native("RLock")()


def event() -> Event:
    """An event that any thread may set, and any thread or greenlet may wait for."""
    return _GreenEvent() if are_green() else _NativeEvent()


def future() -> Future[Any]:
    """A future that threads of the system may share. Wait for it with an `event`."""
    made: Future[Any] = Future()
    if are_green():
        made._condition = threading.Condition(owned_lock())
    return made


class _NativeThread:
    """A thread of the operating system, also where `threading` is patched."""

    def __init__(self, target: Callable[[], object]) -> None:
        self._target = target
        self._running = lock()

    def start(self) -> None:
        self._running.acquire()
        _native("start_new_thread")(self._run, ())

    def _run(self) -> None:
        try:
            self._target()
        finally:
            self._running.release()

    def join(self, timeout: float | None = None) -> None:
        if self._running.acquire(timeout=-1 if timeout is None else timeout):
            self._running.release()

    def is_alive(self) -> bool:
        return self._running.locked()


class _NativeEvent:
    """An event that stays set. One is made for each wait, at a fraction of `threading.Event`."""

    __slots__ = ("_gate", "_is_set")

    def __init__(self) -> None:
        self._is_set = False
        self._gate = _thread.allocate_lock()
        self._gate.acquire()

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        self._is_set = True
        try:  # noqa: SIM105 (`suppress` would cost more than the rest)
            self._gate.release()
        except RuntimeError:
            # It is open already.
            pass

    def wait(self, timeout: float | None = None) -> bool:
        seconds = -1 if timeout is None else max(0.0, timeout)
        if not self._is_set and self._gate.acquire(True, seconds):
            # For the next one who waits.
            self.set()
        return self._is_set


class _GreenEvent:
    """An event that a greenlet can wait for, and any thread can set."""

    def __init__(self) -> None:
        self._lock = lock()
        self._is_set = False
        self._bells: list[_socket.socket] = []

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        with self._lock:
            if not self._is_set:
                self._is_set = True
                for bell in self._bells:
                    bell.send(b"!")

    def wait(self, timeout: float | None = None) -> bool:
        if self._is_set:
            return True
        ear, bell = native_pair()
        with contextlib.closing(bell), socket.socket(fileno=ear.detach()) as green:
            with self._lock:
                self._bells.append(bell)
            try:
                green.settimeout(timeout)
                if not self.is_set():
                    with contextlib.suppress(TimeoutError, BlockingIOError):
                        # The byte stays: a forked copy of this greenlet must not take it.
                        green.recv(1, socket.MSG_PEEK)
            finally:
                with self._lock:
                    self._bells.remove(bell)
        return self._is_set
