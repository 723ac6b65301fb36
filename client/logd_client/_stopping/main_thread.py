"""Reaches the main thread, which alone may set signal handlers, and alone runs them.

Other threads interrupt it with SIGURG. A process ignores that signal by default, so handling it
from the import on is harmless. Handling SIGTERM that early would delay the end of every program.
"""

from __future__ import annotations

import _thread
import contextlib
import signal
import sys
import traceback
from collections import deque
from collections.abc import Callable, Iterator
from typing import Final

from logd_wire.platform.forks import register_at_fork
from logd_wire.platform.sockets import native_pair

from logd_client import _threads

#: Windows has none.
_SIGURG: Final[int | None] = getattr(signal, "SIGURG", None)


class MainThreadCalls:
    """Functions that wait to be called in the main thread, as a signal handler is."""

    def __init__(self) -> None:
        self._waiting: deque[Callable[[], None]] = deque()
        self._ident = 0
        self._wakeup_fd = -1

    def is_current(self) -> bool:
        """Whether the caller is in the main thread, which can be reached from then on."""
        if not self._ident:
            try:
                # The thread is checked before the handler. Under gevent, `threading` cannot tell.
                signal.signal(signal.SIGINT, None)
            except ValueError:
                return False
            except TypeError:
                self._ident = _threads.ident()
            if _SIGURG is not None and signal.getsignal(_SIGURG) is signal.SIG_DFL:
                signal.signal(_SIGURG, self._call_waiting)
        return self._ident == _threads.ident()

    def call(self, function: Callable[[], None], *, ends_pause: bool = True) -> None:
        """Have it called soon, if the main thread can be reached. What it raises is raised there.

        Any signal ends `signal.pause()`. Without `ends_pause`, a program that uses it gets none.
        """
        if _SIGURG is None or signal.getsignal(_SIGURG) != self._call_waiting:
            return
        if function not in self._waiting.copy():
            self._waiting.append(function)
        if ends_pause or not self._may_pause():
            signal.pthread_kill(self._ident, _SIGURG)  # type: ignore[attr-defined, unused-ignore]
        else:
            _thread.interrupt_main(signal.Signals(_SIGURG))

    def _may_pause(self) -> bool:
        stack = traceback.walk_stack(sys._current_frames().get(self._ident))
        return any("pause" in frame.f_code.co_names for frame, _ in stack)

    def _call_waiting(self, _number: int, _frame: object) -> None:
        while self._waiting:
            self._waiting.popleft()()

    @contextlib.contextmanager
    def overheard(self, on_sigterm: Callable[[], None]) -> Iterator[None]:
        """For the main thread: let another one hear of SIGTERM, since C code runs no handlers."""
        if self._wakeup_fd >= 0:
            yield
            return
        reader, writer = native_pair()
        reader.setblocking(True)
        writer.setblocking(False)

        def listen() -> None:
            with contextlib.closing(reader):
                while (numbers := reader.recv(64)) and 0 not in numbers:
                    if signal.SIGTERM in numbers:
                        on_sigterm()

        _threads.thread(listen, "logd-client-signals").start()
        self._wakeup_fd = writer.fileno()
        if (taken := signal.set_wakeup_fd(self._wakeup_fd)) >= 0:
            signal.set_wakeup_fd(taken)
        try:
            yield
        finally:
            with contextlib.closing(writer):
                if self._wakeup_fd >= 0:
                    self._release_wakeup_fd()
                    writer.send(b"\0")

    def _release_wakeup_fd(self) -> None:
        if (other := signal.set_wakeup_fd(-1)) != self._wakeup_fd:
            signal.set_wakeup_fd(other)
        self._wakeup_fd = -1

    def forked(self) -> None:
        self._waiting.clear()
        self._ident = 0
        if self.is_current() and self._wakeup_fd >= 0:
            self._release_wakeup_fd()


main_thread = MainThreadCalls()
main_thread.is_current()
register_at_fork(after_in_child=main_thread.forked)
