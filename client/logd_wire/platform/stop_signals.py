"""The signals that stop a worker, and the alarms that its handlers may set."""

from __future__ import annotations

import signal
import sys


def stop_signals() -> list[int]:
    """SIGINT and SIGTERM. Windows adds Ctrl-Break, unless this process ignores it."""
    numbers: list[int] = [signal.SIGINT, signal.SIGTERM]
    if sys.platform == "win32" and signal.getsignal(signal.SIGBREAK) != signal.SIG_IGN:
        numbers.append(signal.SIGBREAK)
    return numbers


if sys.platform != "win32" and hasattr(signal, "setitimer"):

    def has_alarm() -> bool:
        return any(signal.getitimer(signal.ITIMER_REAL))

    def cancel_alarm() -> None:
        signal.alarm(0)

else:

    def has_alarm() -> bool:
        return False

    def cancel_alarm() -> None:
        """This system has no alarms."""
