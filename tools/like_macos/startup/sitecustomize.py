"""Takes from this Python what CPython 3.11 on macOS lacks. Python imports it at its start."""

from __future__ import annotations

import errno
import importlib
import os
import re
import sys
from typing import Any, Final

#: A pattern of the missing names of each module.
MISSING: Final = {
    "os posix": (
        r"sched_(get|set)(affinity|param|scheduler)|sched_rr_get_interval|fdatasync|pipe2|splice"
        r"|posix_fallocate|posix_fadvise|POSIX_FADV_.*|copy_file_range|memfd_create|MFD_.*"
        r"|eventfd.*|EFD_.*|timerfd_.*|pidfd_open|P_PIDFD|waitid|getrandom|setns|unshare"
        r"|O_(NOATIME|DIRECT|PATH|TMPFILE|LARGEFILE|RSYNC)|RWF_.*|(get|set|list|remove)xattr"
        r"|[gs]etres[ug]id"
    ),
    "select": r"epoll|EPOLL.*|POLLRDHUP",
    "fcntl": r"F_[GS]ET(SIG|LEASE|PIPE_SZ)|F_NOTIFY|F_(ADD|GET)_SEALS|F_SEAL_.*",
    "signal _signal": r"pidfd_send_signal|sigtimedwait|sigwaitinfo|SIG(POLL|PWR|RTMIN|RTMAX|CLD)",
    "socket _socket": (
        r"MSG_(NOSIGNAL|MORE)|SOCK_(NONBLOCK|CLOEXEC)|SO_(PEERCRED|PASSCRED|DOMAIN|PROTOCOL)"
        r"|TCP_(USER_TIMEOUT|INFO|KEEPIDLE|QUICKACK|CORK|DEFER_ACCEPT)|AF_(NETLINK|PACKET)"
    ),
    "time": r"CLOCK_(BOOTTIME|TAI)|pthread_getcpuclockid",
    "resource": r"prlimit|RUSAGE_THREAD",
    "mmap": r"MAP_POPULATE|MADV_(NO)?HUGEPAGE|MADV_(DONT|DO)FORK",
}
#: The path of a Unix socket has fewer bytes than this.
_SOCKET_PATH_BYTES: Final = 104


def _remove_names() -> None:
    for modules, pattern in MISSING.items():
        for module in map(importlib.import_module, modules.split()):
            for name in filter(re.compile(pattern).fullmatch, dir(module)):
                delattr(module, name)
                if name in getattr(module, "__all__", ()):
                    module.__all__.remove(name)
    if hasattr(os, "process_cpu_count"):
        # From Python 3.13 on, `os` chooses this at its import where there are no affinities.
        setattr(os, "process_cpu_count", os.cpu_count)  # noqa: B010


def _refuse(event: str, arguments: tuple[Any, ...]) -> None:
    if event in ("open", "os.listdir", "os.scandir"):
        path = arguments[0]
        if isinstance(path, str | bytes | os.PathLike):
            name = os.fsdecode(path)
            if f"{name}/".startswith(("/proc/", "/sys/")):
                raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), name)
    elif event in ("socket.bind", "socket.connect") and isinstance(arguments[1], str | bytes):
        address = os.fsencode(arguments[1])
        if address[:1] in (b"", b"\0"):
            raise FileNotFoundError(errno.ENOENT, "there are no abstract sockets")
        if len(address) >= _SOCKET_PATH_BYTES:
            raise OSError("AF_UNIX path too long")


if __name__ == "sitecustomize":
    _remove_names()
    # The build of psutil for Linux needs those names and /proc, so it counts as not installed.
    sys.modules["psutil"] = None  # type: ignore[assignment]
    sys.addaudithook(_refuse)
