"""Starts processes that do not outlive this one, however it ends, and measures them."""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from logd_client import _fork
from logd_client._jobs.linux import keeper


def usable_cores() -> int:
    return len(os.sched_getaffinity(0))


def resident_bytes(pid: int) -> int:
    """0 once the process has ended."""
    with contextlib.suppress(OSError):
        pages = int(Path(f"/proc/{pid}/statm").read_bytes().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE")
    return 0


def private(descriptor: int) -> int:
    """Replace `descriptor` by one that no child inherits, not even a forked one."""
    try:
        return _fork.duplicate(descriptor)
    finally:
        os.close(descriptor)


class TiedProcess:
    """A process in a session of its own, which the kernel signals when this process ends.

    It holds the reading end of a pipe, whose last close sends the signal. That needs no code in it,
    so it works while it is stuck. Raises OSError.
    """

    def __init__(
        self,
        command: Sequence[str],
        *,
        last_signal: int = signal.SIGTERM,
        pass_fds: Sequence[int] = (),
        **options: Any,
    ) -> None:
        its_end, own_end = os.pipe()
        with contextlib.ExitStack() as always, contextlib.ExitStack() as on_error:
            always.callback(os.close, its_end)
            self._lifeline = private(own_end)
            on_error.callback(os.close, self._lifeline)
            self.popen = subprocess.Popen(
                command, pass_fds=[its_end, *pass_fds], start_new_session=True, **options
            )
            self.pid = self.popen.pid
            fcntl.fcntl(its_end, fcntl.F_SETOWN, self.pid)
            fcntl.fcntl(its_end, fcntl.F_SETSIG, last_signal)
            fcntl.fcntl(its_end, fcntl.F_SETFL, os.O_ASYNC)
            on_error.pop_all()

    def has_ended(self) -> bool:
        """This does not reap it, so the number of its group stays taken."""
        try:
            return bool(os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT))
        except ChildProcessError:
            # The application reaps all its children.
            return True

    def kill(self) -> None:
        """Kill it and its group."""
        if self.popen.returncode is None:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self.pid, signal.SIGKILL)

    def close(self) -> int:
        """Kill what is left, wait for the process, and return its code as `Popen` does."""
        self.kill()
        os.close(self._lifeline)
        return self.popen.wait()


class ProcessTree:
    """A process and all its descendants, which end with this process at the latest.

    A `keeper` stands between the two. The command inherits `descriptor`. Raises OSError.
    """

    def __init__(self, command: Sequence[str], descriptor: int, **options: Any) -> None:
        self._keeper = TiedProcess(
            [sys.executable, "-S", "-P", keeper.__file__, str(descriptor), *command],
            last_signal=signal.SIGIO,
            pass_fds=[descriptor],
            **options,
        )
        self._is_killed = False

    def kill(self) -> None:
        """Kill all of them, in whatever group or session."""
        if not self._is_killed and self._keeper.popen.returncode is None:
            self._is_killed = True
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._keeper.pid, signal.SIGIO)

    def release(self) -> None:
        """Kill only the process group, unless `kill` was called. Detached programs go on."""
        if not self._is_killed:
            self._keeper.kill()

    def has_ended(self) -> bool:
        """Whether `kill` or `release` has taken its full effect."""
        return self._keeper.has_ended()

    def close(self) -> int:
        """Kill what is left. After `kill`, it returns the command's code as `Popen` does."""
        if not self.has_ended():
            self.kill()
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._keeper.popen.wait(1)
        return self._keeper.close()


def described(code: int) -> str:
    """How a process has ended."""
    if code >= 0:
        return f"has exited with code {code}"
    try:
        return f"was killed by {signal.Signals(-code).name}"
    except ValueError:
        return f"was killed by signal {-code}"
