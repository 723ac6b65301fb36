"""A path for bytes that must not stay on a disk, because `ssl` loads keys by path only."""

from __future__ import annotations

import os
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO, Final

#: `ssl` opens a path twice. On macOS both opens of /dev/fd would share one position in the file.
_REOPENS_DESCRIPTORS: Final = sys.platform == "linux" and os.path.isdir("/proc/self/fd")


@contextmanager
def secret_path(data: bytes) -> Iterator[str]:
    """Yield the path of a file with `data`, which only this user can read, and then remove it.

    On Linux the file has no name. Elsewhere it lies in a private temporary folder meanwhile.
    """
    if _REOPENS_DESCRIPTORS:
        with _nameless_file() as file:
            file.write(data)
            file.flush()
            yield f"/dev/fd/{file.fileno()}"
    else:
        with tempfile.TemporaryDirectory(prefix="logd-", ignore_cleanup_errors=True) as folder:
            path = os.path.join(folder, "secret")
            with open(path, "wb") as file:
                file.write(data)
            yield path


def _nameless_file() -> IO[bytes]:
    # Some builds of Python lack memfd_create.
    if sys.platform == "linux" and hasattr(os, "memfd_create"):
        return open(os.memfd_create("tls"), "w+b")
    return tempfile.TemporaryFile()
