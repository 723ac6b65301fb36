"""Ending a benchmark or a tool early."""

from __future__ import annotations

import signal
from collections.abc import Callable

_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def run_interruptibly(main: Callable[[], None]) -> None:
    """The first signal unwinds `main`, which ends its processes; later ones cannot disturb that."""

    def interrupt(_number: int, _frame: object) -> None:
        for number in _SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        raise KeyboardInterrupt

    for number in _SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, interrupt)
    try:
        main()
    except KeyboardInterrupt:
        raise SystemExit(130) from None
