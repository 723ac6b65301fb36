"""A whole terminal that is drawn again and again, and is left as it was found."""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import time
from collections.abc import Sequence
from types import FrameType
from typing import Any, Final, Self

from logd.platform.alarms import known_signals
from logd.platform.keyboard import Keyboard
from logd.platform.streams import writer

#: The alternate screen, without a cursor and without wrapping; and back.
_ENTER: Final = "\x1b[?1049h\x1b[?25l\x1b[?7l"
_LEAVE: Final = "\x1b[0m\x1b[?7h\x1b[?25h\x1b[?1049l"
_LOOK_S: Final = 0.2


class Screen:
    """The terminal at stdout. Keys are read from stdin if that is a terminal too."""

    def __init__(self) -> None:
        self._keys = Keyboard(sys.stdin.fileno()) if sys.stdin and sys.stdin.isatty() else None
        self._handlers: dict[int, Any] = {}
        self._is_stale = False

    def __enter__(self) -> Self:
        for number in known_signals("SIGTSTP", "SIGHUP", "SIGQUIT"):
            if signal.getsignal(number) == signal.SIG_DFL:
                self._handlers[number] = signal.signal(number, self._step_aside)
        try:
            self._enter()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for number, handler in self._handlers.items():
            signal.signal(number, handler)
        self._leave()

    def size(self) -> os.terminal_size:
        columns, lines = os.get_terminal_size(sys.stdout.fileno())
        return os.terminal_size((columns or 80, lines or 24))

    def draw(self, lines: Sequence[str]) -> None:
        """Replace what is shown by `lines`, which have to fit."""
        self._is_stale = False
        _write("\x1b[H" + "\r\n".join(f"\x1b[2K{line}" for line in lines) + "\x1b[J")

    def wait(self, seconds: float) -> bool:
        """Return after `seconds`, or when the screen has to be drawn again; False after a `q`."""
        size, end_s = self.size(), time.monotonic() + seconds
        while (left_s := end_s - time.monotonic()) > 0:
            if self._keys is None:
                time.sleep(min(left_s, _LOOK_S))
            elif (typed := self._keys.read(min(left_s, _LOOK_S))) is not None and _quits(typed):
                return False
            if self._is_stale or self.size() != size:
                break
        return True

    def _enter(self) -> None:
        if self._keys is not None:
            self._keys.take()
        _write(_ENTER)

    def _leave(self) -> None:
        if self._keys is not None:
            self._keys.release()
        # The terminal may be gone.
        with contextlib.suppress(OSError):
            _write(_LEAVE)

    def _step_aside(self, number: int, _frame: FrameType | None) -> None:
        """Let a signal end or suspend the process, with the terminal restored."""
        self._leave()
        signal.signal(number, signal.SIG_DFL)
        signal.raise_signal(number)
        signal.signal(number, self._step_aside)
        self._enter()
        self._is_stale = True


def _quits(typed: bytes) -> bool:
    return not typed or typed.strip().lower().endswith(b"q")


def _write(text: str) -> None:
    """Unbuffered: a signal's handler writes too, which a buffered stream would refuse."""
    data = text.encode(sys.stdout.encoding, errors="replace")
    write = writer(sys.stdout.fileno())
    while data:
        data = data[write(data) :]
