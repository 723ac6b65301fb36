"""The processes of a worker on Windows, where a job object holds a process and its descendants."""

from __future__ import annotations

import _winapi
import contextlib
import ctypes
import msvcrt
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from ctypes import wintypes
from typing import IO, Any, Final

assert sys.platform == "win32"

#: The code of a process that `terminate` has ended before it had a handler.
TERMINATED: Final = 3
#: It names the handle of the lifeline.
_LIFELINE: Final = "_LOGD_LIFELINE"
_BASIC_ACCOUNTING: Final = 1
_EXTENDED_LIMITS: Final = 9
_KILL_ON_JOB_CLOSE: Final = 0x2000

_kernel: Final = ctypes.WinDLL("kernel32", use_last_error=True)
_kernel.CreateJobObjectW.restype = wintypes.HANDLE


class _Limits(ctypes.Structure):
    """JOBOBJECT_EXTENDED_LIMIT_INFORMATION, of which only the flags are used."""

    _fields_ = (
        ("times", ctypes.c_int64 * 2),
        ("flags", wintypes.DWORD),
        ("other_basic_limits", ctypes.c_size_t * 4),
        ("classes", wintypes.DWORD * 2),
        ("io_counters", ctypes.c_uint64 * 6),
        ("memory", ctypes.c_size_t * 4),
    )


class _Accounting(ctypes.Structure):
    """JOBOBJECT_BASIC_ACCOUNTING_INFORMATION."""

    _fields_ = (
        ("times", ctypes.c_int64 * 4),
        ("page_faults", wintypes.DWORD),
        ("total", wintypes.DWORD),
        ("active", wintypes.DWORD),
        ("terminated", wintypes.DWORD),
    )


def _checked(result: int | None) -> int:
    if not result:
        raise ctypes.WinError(ctypes.get_last_error())
    return result


def _python(
    arguments: Sequence[str], environ: Mapping[str, str], **options: Any
) -> subprocess.Popen[bytes]:
    """Start a Python in a process group of its own, which the console's Ctrl-C spares."""
    program = getattr(sys, "_base_executable", sys.executable)
    if program != sys.executable:
        # The python.exe of a virtual environment only starts the real one, as a second process.
        # This variable is how it passes the environment on.
        environ = {**environ, "__PYVENV_LAUNCHER__": sys.executable}
    return subprocess.Popen(
        [program, *arguments],
        env=environ,
        creationflags=subprocess.CREATE_NEW_PROCESS_GROUP,
        **options,
    )


class TiedProcess:
    """A Python that gets SIGTERM when this process ends.

    Windows sends no such signal, so the Python runs `lifeline_watch`. Raises OSError.
    """

    def __init__(self, arguments: Sequence[str], environ: Mapping[str, str]) -> None:
        its_end, self._lifeline = os.pipe()
        with contextlib.ExitStack() as always, contextlib.ExitStack() as on_error:
            always.callback(os.close, its_end)
            on_error.callback(os.close, self._lifeline)
            os.set_inheritable(its_end, True)
            handle = msvcrt.get_osfhandle(its_end)
            self._popen = _python(
                arguments,
                {**environ, _LIFELINE: str(handle)},
                startupinfo=subprocess.STARTUPINFO(lpAttributeList={"handle_list": [handle]}),
                # Popen adds the standard streams to that list only if one of them is named.
                stderr=sys.__stderr__ or subprocess.DEVNULL,
            )
            on_error.pop_all()

    def has_ended(self) -> bool:
        return self._popen.poll() is not None

    def terminate(self) -> None:
        """Have it raise SIGTERM."""
        with contextlib.suppress(OSError):
            os.write(self._lifeline, b"t")

    def close(self) -> int:
        """Kill it if it still runs, wait for it, and return its code."""
        self._popen.kill()
        os.close(self._lifeline)
        return self._popen.wait()


def lifeline_watch() -> Callable[[], None] | None:
    """In a TiedProcess: the function for a thread of its own."""
    if (handle := os.environ.pop(_LIFELINE, None)) is None:
        return None
    os.set_handle_inheritable(lifeline := int(handle), False)
    # Ctrl-Break reaches every process of the console. The parent passes it on, and it counts once.
    signal.signal(signal.SIGBREAK, signal.SIG_IGN)

    def watch() -> None:
        # `os.read` would hold a lock of the C library for as long as it waits.
        with contextlib.suppress(BrokenPipeError):
            while _winapi.ReadFile(lifeline, 1)[0]:
                signal.raise_signal(signal.SIGTERM)
        signal.raise_signal(signal.SIGTERM)

    return watch


class ProcessTree:
    """A Python and all its descendants, which end with this process at the latest.

    They are in a job object, which kills them when its only handle closes. `link` is the other end
    of the Python's `parent_link`. Raises OSError.
    """

    def __init__(
        self, arguments: Callable[[int], Sequence[str]], _duplicate: Callable[[int], int]
    ) -> None:
        self.link, its_end = socket.socketpair()
        with its_end, contextlib.ExitStack() as on_error:
            on_error.callback(self.link.close)
            for end in (self.link, its_end):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._job = wintypes.HANDLE(_checked(_kernel.CreateJobObjectW(None, None)))
            on_error.callback(_kernel.CloseHandle, self._job)
            limits = _Limits(flags=_KILL_ON_JOB_CLOSE)
            _checked(
                _kernel.SetInformationJobObject(
                    self._job, _EXTENDED_LIMITS, ctypes.byref(limits), ctypes.sizeof(limits)
                )
            )
            self._popen = _python(arguments(0), os.environ, stdin=subprocess.PIPE)
            on_error.callback(self._popen.kill)
            assert self._popen.stdin is not None
            # The Python waits for its socket, so it starts nothing before it is in the job.
            with self._popen.stdin as pipe:
                process = wintypes.HANDLE(self._popen._handle)  # type: ignore[attr-defined]
                _checked(_kernel.AssignProcessToJobObject(self._job, process))
                pipe.write(its_end.share(self._popen.pid))
            on_error.pop_all()
        self._is_closed = False

    def kill(self) -> None:
        """Kill all of them."""
        if not self._is_closed:
            _kernel.TerminateJobObject(self._job, 1)

    def release(self) -> None:
        """No program leaves the job, so this kills them all too."""
        self.kill()

    def has_ended(self) -> bool:
        """Whether `kill` or `release` has taken its full effect."""
        counts = _Accounting()
        _kernel.QueryInformationJobObject(
            self._job, _BASIC_ACCOUNTING, ctypes.byref(counts), ctypes.sizeof(counts), None
        )
        return not counts.active and self._popen.poll() is not None

    def close(self) -> int:
        """Kill what is left, and return the Python's code."""
        self.kill()
        self._is_closed = True
        _kernel.CloseHandle(self._job)
        return self._popen.wait()


def parent_link(
    _number: int, _duplicate: Callable[[int], int]
) -> tuple[IO[bytes], Callable[[memoryview], int]]:
    """In the Python of a ProcessTree: what its parent sends, and a function that writes to it."""
    link = socket.fromshare(sys.stdin.buffer.read())
    link.set_inheritable(False)
    link.setblocking(True)
    return link.makefile("rb"), link.send
