"""How signals end a command: at once, after cleaning up, or after the work in hand."""

from __future__ import annotations

import _thread
import contextlib
import os
import signal
import sys
from collections.abc import Callable, Iterator
from types import FrameType

from logd.platform.alarms import ALARM, interrupt, known_signals

#: How long `deferred` holds a signal back at most.
GRACE_SECONDS = 2.0


def handle_as_process_one() -> None:
    """Let SIGTERM and SIGHUP end process 1 of a container as they end any other process: the kernel
    drops the signals for which process 1 has no handler."""
    if os.getpid() == 1:
        for number in known_signals("SIGTERM", "SIGHUP"):
            if ends_at_once(number):
                signal.signal(number, _exit)


def repeat_lost_interrupts() -> None:
    """Send SIGINT again when Python drops its KeyboardInterrupt, as it does in a finalizer or in a
    callback of a weak reference. Every import runs such a callback."""
    report, main = sys.unraisablehook, _thread.get_ident()

    def hook(dropped: sys.UnraisableHookArgs) -> None:
        if dropped.exc_type is not KeyboardInterrupt:
            report(dropped)
            return
        # From this thread it would be raised in this hook. No thread starts in a process that ends.
        with contextlib.suppress(RuntimeError):
            _thread.start_new_thread(interrupt, (main, signal.SIGINT))

    sys.unraisablehook = hook


def ends_at_once(number: int) -> bool:
    """Whether the signal has its default action, or what stands for that in process 1."""
    return signal.getsignal(number) in (signal.SIG_DFL, _exit)


def _exit(number: int, _frame: FrameType | None) -> None:
    os._exit(128 + number)


@contextlib.contextmanager
def ended_in_order() -> Iterator[None]:
    """SIGTERM unwinds the block as Ctrl-C does, and then ends the process."""
    asked = False

    def end(number: int, frame: FrameType | None) -> None:
        nonlocal asked
        asked = True
        signal.default_int_handler(number, frame)

    before = signal.signal(signal.SIGTERM, end)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)
        if asked:
            signal.raise_signal(signal.SIGTERM)


@contextlib.contextmanager
def deferred(wake: Callable[[], None] = lambda: None) -> Iterator[Callable[[], bool]]:
    """Hold the handlers of Ctrl-C, SIGTERM, SIGHUP and --timeout back until the block ends, which
    gets a function that says whether one is pending. `wake` is called when one arrives.

    A second signal, or the end of the grace time, interrupts a block that is stuck.
    """
    import threading

    thread = threading.get_ident()
    pending: list[int] = []
    grace = threading.Timer(GRACE_SECONDS, lambda: interrupt(thread, pending[0]))
    handlers = {
        int(number): handler
        for number in (*known_signals("SIGINT", "SIGTERM", "SIGHUP"), ALARM)
        # Handlers interrupt the main thread alone.
        if thread == threading.main_thread().ident and callable(handler := signal.getsignal(number))
    }

    def hold(number: int, frame: FrameType | None) -> None:
        if pending:
            handlers[number](number, frame)
        else:
            pending.append(number)
            grace.start()
            wake()

    try:
        for number in handlers:
            signal.signal(number, hold)
        yield lambda: bool(pending)
    finally:
        grace.cancel()
        for number, before in handlers.items():
            signal.signal(number, before)
        if pending:
            signal.raise_signal(pending[0])


@contextlib.contextmanager
def stop_requests(grace_seconds: float) -> Iterator[Callable[[], bool]]:
    """The block gets a function that says whether Ctrl-C or SIGTERM has asked it to end.

    A second signal, or the end of the grace time, ends the process with exit code 1.
    """
    from logd_client._stopping.service import Service
    from logd_client._stopping.shutdown import Role, Stoppable

    def abort() -> None:
        os.write(2, b"logd: stopped before the work in hand was finished\n")
        os._exit(1)

    run = Stoppable(lambda: None, abort, grace_seconds, role=Role.COMMAND, takes_second_signal=True)
    with Service(run):
        yield lambda: run.shutdown is not None
