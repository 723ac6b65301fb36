"""Keys of a terminal as they are pressed, without an echo."""

from __future__ import annotations

import contextlib
import os
import select
import sys
import time
from typing import Any

if sys.platform != "win32" and hasattr(os, "tcgetpgrp"):
    import termios
    import tty

    class Keyboard:
        """The terminal at a descriptor. Between `take` and `release` it does not wait for Enter."""

        def __init__(self, descriptor: int) -> None:
            self._descriptor = descriptor
            self._modes: list[Any] | None = None

        def take(self) -> None:
            self._modes = termios.tcgetattr(self._descriptor)
            tty.setcbreak(self._descriptor, termios.TCSANOW)

        def release(self) -> None:
            # The terminal may be gone.
            with contextlib.suppress(termios.error):
                if self._modes is not None:
                    termios.tcsetattr(self._descriptor, termios.TCSANOW, self._modes)

        def read(self, seconds: float) -> bytes | None:
            """What is typed within `seconds`, or None. It is empty when the terminal is gone."""
            if select.select([self._descriptor], [], [], seconds)[0]:
                return os.read(self._descriptor, 1024)
            return None

else:
    if sys.platform == "win32":
        import msvcrt

    class Keyboard:  # type: ignore[no-redef, unused-ignore]
        """The console of Windows, which gives single keys in any mode."""

        def __init__(self, descriptor: int) -> None:
            pass

        def take(self) -> None:
            pass

        def release(self) -> None:
            pass

        def read(self, seconds: float) -> bytes | None:
            if sys.platform == "win32" and msvcrt.kbhit():
                return msvcrt.getch()
            time.sleep(seconds)
            return None
