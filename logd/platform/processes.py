"""Finding and holding the process that runs with a certain file.

Linux shows every command line in /proc, and a pidfd holds a process. Elsewhere a process locks a
file with its number before it runs its program, and the kernel ends that lock with the process.
Either way a crash of the starter leaves no process forgotten, and a number that the system has
given to another process is not taken for it.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final, Self

from logd_wire import deferred

if TYPE_CHECKING:
    import ctypes
else:
    ctypes = deferred.module("ctypes")

#: Of Linux, the same on every processor. A Python that was built for old systems, as conda-forge's
#: is, has no functions for them.
_PIDFD_SEND_SIGNAL: Final = 424
_PIDFD_OPEN: Final = 434
_LOOK_SECONDS: Final = 0.02
#: A POSIX lock outlasts an exec, and no child inherits it. The file gets its name last, so whoever
#: opens it finds the number of the only process that ever locks it.
_LOCK_AND_RUN: Final = """\
import os, sys
path, *command = sys.argv[1:]
new = f"{path}.{os.getpid()}"
descriptor = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
os.set_inheritable(descriptor, True)
os.lockf(descriptor, os.F_TLOCK, 0)
os.write(descriptor, b"%d" % os.getpid())
os.replace(new, path)
os.execv(command[0], command)
"""


def _has_proc() -> bool:
    with contextlib.suppress(OSError), open("/proc/self/cmdline", "rb"):
        return True
    return False


_HAS_PROC: Final = _has_proc()


class Process(ABC):
    """A process that was found running, and the descriptor that tells when it has ended."""

    def __init__(self, pid: int, descriptor: int) -> None:
        self.pid = pid
        self._descriptor = descriptor

    @abstractmethod
    def signal(self, number: signal.Signals) -> None:
        """Send a signal; nothing happens when it has ended."""

    @abstractmethod
    def ends_within(self, timeout_seconds: float) -> bool:
        """Whether it has ended, after waiting so long at most."""

    def close(self) -> None:
        os.close(self._descriptor)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _PidfdProcess(Process):
    """A process held by a pidfd, so that its number cannot change hands."""

    def signal(self, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            if send := getattr(signal, "pidfd_send_signal", None):
                send(self._descriptor, number)
            else:
                _system_call(_PIDFD_SEND_SIGNAL, self._descriptor, number, 0, 0)

    def ends_within(self, timeout_seconds: float) -> bool:
        poll = select.poll()
        poll.register(self._descriptor, select.POLLIN)
        return bool(poll.poll(max(0.0, timeout_seconds) * 1000))


class _LockingProcess(Process):
    """A process that runs for as long as its file is locked."""

    def signal(self, number: signal.Signals) -> None:
        # Numbers are given out in turn, so this one is not reused between these two calls.
        if _is_locked(self._descriptor):
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def ends_within(self, timeout_seconds: float) -> bool:
        deadline = time.monotonic() + timeout_seconds
        while _is_locked(self._descriptor):
            if time.monotonic() >= deadline:
                return False
            time.sleep(_LOOK_SECONDS)
        return True


def findable_command(file: Path, arguments: Sequence[str]) -> list[str]:
    """Return a command that runs Python with `arguments` and `file`, so that `find` sees it."""
    command = [sys.executable, "-P", *arguments, str(file)]
    if _HAS_PROC:
        return command
    return [sys.executable, "-I", "-S", "-c", _LOCK_AND_RUN, str(_pid_file(file)), *command]


def find(file: Path, arguments: Sequence[str]) -> Process | None:
    """Return the process that runs with this file, if there is one. The caller closes it."""
    return _find_in_proc(file, arguments) if _HAS_PROC else _find_by_lock(file)


def _pid_file(file: Path) -> Path:
    return file.with_suffix(".pid")


def _find_by_lock(file: Path) -> Process | None:
    try:
        descriptor = os.open(_pid_file(file), os.O_RDONLY)
    except OSError:
        return None
    if _is_locked(descriptor) and (number := os.pread(descriptor, 32, 0)).isdigit():
        return _LockingProcess(int(number), descriptor)
    os.close(descriptor)
    return None


def _is_locked(descriptor: int) -> bool:
    try:
        os.lockf(descriptor, os.F_TEST, 0)
    except (BlockingIOError, PermissionError):
        return True
    return False


def _find_in_proc(file: Path, arguments: Sequence[str]) -> Process | None:
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        if not _runs_with(pid, file, arguments):
            continue
        try:
            descriptor = pidfd_open(pid)
        except ProcessLookupError:
            continue
        # It may have ended, and its number gone to another, between the look and the hold.
        if _runs_with(pid, file, arguments):
            return _PidfdProcess(pid, descriptor)
        os.close(descriptor)
    return None


def pidfd_open(pid: int) -> int:
    """Return a descriptor that holds the process. Only Linux has them."""
    if own := getattr(os, "pidfd_open", None):
        return int(own(pid))
    return _system_call(_PIDFD_OPEN, pid, 0)


def _system_call(number: int, *arguments: int) -> int:
    found = ctypes.CDLL(None, use_errno=True).syscall(number, *map(ctypes.c_long, arguments))
    if found < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return int(found)


def _runs_with(pid: int, file: Path, arguments: Sequence[str]) -> bool:
    """Whether this runs with that file, of this user and not in a container."""
    wanted = b"\0".join(map(os.fsencode, (*arguments, str(file)))) + b"\0"
    process = Path("/proc") / str(pid)
    try:
        if not (process / "cmdline").read_bytes().endswith(b"\0" + wanted):
            return False
        return (
            process.stat().st_uid == os.geteuid()
            and (process / "ns/pid").readlink() == Path("/proc/self/ns/pid").readlink()
        )
    except OSError:
        return False
