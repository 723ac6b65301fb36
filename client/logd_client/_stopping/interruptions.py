"""Finds the Ctrl-C, or the exit of a signal handler, that has interrupted a handler's code."""

from __future__ import annotations

import opcode
import signal
import traceback

from logd_wire.platform.stop_signals import stop_signals


def interruption_behind(error: BaseException, since: BaseException | None) -> BaseException | None:
    """The interruption that `error` is, or that was unwinding when it was raised.

    `since` was being handled before the call began, so it has interrupted nothing.
    """
    seen = {id(since)}
    rest: list[BaseException | None] = [error]
    while rest:
        if (each := rest.pop()) is None or id(each) in seen:
            continue
        # Code may turn another SystemExit, such as that of argparse, into a failure.
        if isinstance(each, KeyboardInterrupt) or is_from_signal(each):
            return each
        seen.add(id(each))
        rest.append(each.__context__)
        if isinstance(each, BaseExceptionGroup):
            rest += each.exceptions
    return None


def is_from_signal(error: BaseException) -> bool:
    """Whether it is a KeyboardInterrupt or SystemExit from the handler of a stop signal."""
    if not isinstance(error, KeyboardInterrupt | SystemExit) or not (last := error.__traceback__):
        return False
    handlers = [signal.getsignal(number) for number in stop_signals()]
    codes = [getattr(getattr(each, "func", each), "__code__", None) for each in handlers]
    if any(frame.f_code in codes for frame, _ in traceback.walk_tb(last)):
        return True
    if isinstance(error, SystemExit) or signal.default_int_handler not in handlers:
        return False
    # Python's own handler leaves no frame, but neither does its error come from a `raise`.
    while last.tb_next is not None:
        last = last.tb_next
    return last.tb_frame.f_code.co_code[last.tb_lasti] != opcode.opmap["RAISE_VARARGS"]
