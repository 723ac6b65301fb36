"""A timer that interrupts the main thread: SIGALRM, or on Windows a thread that feigns a signal."""

from __future__ import annotations

import _thread
import signal
import sys
from collections.abc import Callable

if sys.platform != "win32" and hasattr(signal, "setitimer"):
    #: The signal whose handler an alarm calls.
    ALARM: int = signal.SIGALRM

    def set_alarm(
        seconds: float, again_s: float = 0, give_up: Callable[[], object] = lambda: None
    ) -> None:
        """Raise ALARM after `seconds` (0: never), and then after each `again_s`.

        On Windows no signal ends a wait for a pipe or a lock. There a thread calls `give_up` in
        place of the second alarm.
        """
        signal.setitimer(signal.ITIMER_REAL, seconds, again_s)

    def is_alarm_set() -> bool:
        return bool(signal.getitimer(signal.ITIMER_REAL)[0])

    def interrupt(main_thread: int, number: int) -> None:
        """Make the main thread run its handler of a signal."""
        signal.pthread_kill(main_thread, number)

else:
    import threading

    # Python takes handlers only for the few signals that Windows has. No console sends this one.
    ALARM = signal.SIGABRT
    _cancellations: list[threading.Event] = []

    def set_alarm(
        seconds: float, again_s: float = 0, give_up: Callable[[], object] = lambda: None
    ) -> None:
        def ring(cancelled: threading.Event) -> None:
            if not cancelled.wait(min(seconds, threading.TIMEOUT_MAX)):
                _thread.interrupt_main(signal.Signals(ALARM))
                if again_s and not cancelled.wait(again_s):
                    give_up()

        while _cancellations:
            _cancellations.pop().set()
        if seconds:
            _cancellations.append(threading.Event())
            threading.Thread(target=ring, args=_cancellations[:], name="alarm", daemon=True).start()

    def is_alarm_set() -> bool:
        return bool(_cancellations)

    def interrupt(main_thread: int, number: int) -> None:
        _thread.interrupt_main(signal.Signals(number))


def known_signals(*names: str) -> list[int]:
    """The numbers of those of the named signals that the system has."""
    return [getattr(signal, name) for name in names if hasattr(signal, name)]
