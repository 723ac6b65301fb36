"""The processes of a worker on Linux and macOS."""

from __future__ import annotations

import contextlib
import io
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import IO, Any, Final

assert sys.platform != "win32"

#: Whether the kernel signals the close of a pipe, and a keeper can adopt orphans.
_IS_LINUX = False
with contextlib.suppress(ImportError):
    import fcntl

    _IS_LINUX = sys.platform == "linux" and hasattr(fcntl, "F_SETSIG")

#: Makes a second descriptor that no forked child keeps.
Duplicate = Callable[[int], int]

#: The code of a process that `terminate` has ended before it had a handler.
TERMINATED: Final = -signal.SIGTERM
#: It names the lifeline to a process that has to watch it. `keeper` reads it too.
_LIFELINE: Final = "_LOGD_LIFELINE"
_KEEPER: Final = os.path.join(os.path.dirname(__file__), "keeper.py")


def _private(descriptor: int, duplicate: Duplicate) -> int:
    """Replace `descriptor` by one that no child inherits, not even a forked one."""
    try:
        return duplicate(descriptor)
    finally:
        os.close(descriptor)


class TiedProcess:
    """A Python in a session of its own, which gets a signal when this process ends.

    It holds the reading end of a pipe, its lifeline. On Linux the last close sends the signal,
    which works while the process is stuck. Elsewhere it runs `lifeline_watch`. Raises OSError.
    """

    def __init__(
        self,
        arguments: Sequence[str],
        environ: Mapping[str, str] | None = None,
        *,
        duplicate: Duplicate = os.dup,
        last_signal: int = signal.SIGTERM,
        pass_fds: Sequence[int] = (),
        **options: Any,
    ) -> None:
        its_end, own_end = os.pipe()
        with contextlib.ExitStack() as always, contextlib.ExitStack() as on_error:
            always.callback(os.close, its_end)
            self.lifeline = _private(own_end, duplicate)
            on_error.callback(os.close, self.lifeline)
            if not _IS_LINUX:
                environ = {**(environ or os.environ), _LIFELINE: str(its_end)}
            self.popen = subprocess.Popen(
                [sys.executable, *arguments],
                env=environ,
                pass_fds=[its_end, *pass_fds],
                start_new_session=True,
                **options,
            )
            self.pid = self.popen.pid
            if sys.platform == "linux" and _IS_LINUX:
                fcntl.fcntl(its_end, fcntl.F_SETOWN, self.pid)
                fcntl.fcntl(its_end, fcntl.F_SETSIG, last_signal)
                fcntl.fcntl(its_end, fcntl.F_SETFL, os.O_ASYNC)
            on_error.pop_all()

    def has_ended(self) -> bool:
        """On Linux this does not reap it, so the number of its group stays taken."""
        if sys.platform == "linux" and _IS_LINUX:
            try:
                return bool(os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT))
            except ChildProcessError:
                # The application reaps all its children.
                return True
        if self.popen.returncode is None and self.popen.poll() is not None:
            # Later, another process may have the number of the group.
            self._kill_group()
        return self.popen.returncode is not None

    def terminate(self) -> None:
        """Send it SIGTERM."""
        os.kill(self.pid, signal.SIGTERM)

    def kill(self) -> None:
        """Kill it and its group."""
        if self.popen.returncode is None:
            self._kill_group()

    def _kill_group(self) -> None:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.pid, signal.SIGKILL)

    def close(self) -> int:
        """Kill what is left, wait for the process, and return its code as `Popen` does."""
        self.kill()
        os.close(self.lifeline)
        return self.popen.wait()


def lifeline_watch() -> Callable[[], None] | None:
    """In a TiedProcess: the function for a thread of its own, unless the kernel watches."""
    if (number := os.environ.pop(_LIFELINE, None)) is None:
        return None
    os.set_inheritable(lifeline := int(number), False)

    def watch() -> None:
        os.read(lifeline, 1)
        os.kill(os.getpid(), signal.SIGTERM)

    return watch


class ProcessTree:
    """A Python and its descendants, which end with this process at the latest.

    A `keeper` stands between the two. `arguments` gets the number that the Python passes to
    `parent_link`, and `link` is the other end of that socket. Raises OSError.
    """

    def __init__(self, arguments: Callable[[int], Sequence[str]], duplicate: Duplicate) -> None:
        own_end, its_end = socket.socketpair()
        with own_end, its_end:
            number = its_end.fileno()
            self._keeper = TiedProcess(
                ["-S", "-P", _KEEPER, str(number), sys.executable, *arguments(number)],
                duplicate=duplicate,
                last_signal=signal.SIGIO,
                pass_fds=[number],
                stdin=subprocess.DEVNULL,
            )
            self.link = socket.socket(fileno=duplicate(own_end.fileno()))
        self._is_killed = False

    def kill(self) -> None:
        """Kill all of them, in whatever group or session."""
        if not self._is_killed and self._keeper.popen.returncode is None:
            self._is_killed = True
            if _IS_LINUX:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(self._keeper.pid, signal.SIGIO)
            else:
                self._tell_keeper(b"k")

    def release(self) -> None:
        """Kill only the process group, unless `kill` was called. Detached programs go on."""
        if self._is_killed:
            return
        if _IS_LINUX:
            self._keeper.kill()
        else:
            self._tell_keeper(b"r")

    def _tell_keeper(self, order: bytes) -> None:
        with contextlib.suppress(BrokenPipeError):
            os.write(self._keeper.lifeline, order)

    def has_ended(self) -> bool:
        """Whether `kill` or `release` has taken its full effect."""
        return self._keeper.has_ended()

    def close(self) -> int:
        """Kill what is left. After `kill`, it returns the Python's code as `Popen` does."""
        if not self.has_ended():
            self.kill()
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._keeper.popen.wait(1)
        self._is_killed = True
        return self._keeper.close()


def parent_link(number: int, duplicate: Duplicate) -> tuple[IO[bytes], Callable[[memoryview], int]]:
    """In the Python of a ProcessTree: what its parent sends, and a function that writes to it."""
    # It is never closed, so the parent sees its end when this process has exited.
    descriptor = _private(number, duplicate)
    # A worker under gevent has made the socket non-blocking, which would look like its end.
    os.set_blocking(descriptor, True)
    return io.BufferedReader(io.FileIO(descriptor, closefd=False)), partial(os.write, descriptor)
