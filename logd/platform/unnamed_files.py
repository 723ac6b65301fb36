"""Files that get their name when they are whole, and only if no other file has it."""

from __future__ import annotations

import contextlib
import errno
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import IO


@contextlib.contextmanager
def unnamed_file(folder: Path) -> Iterator[IO[bytes]]:
    """Where the file system has no such files, it is a hidden one, which a kill leaves behind."""
    if (descriptor := _open_unnamed(folder)) is not None:
        with open(descriptor, "w+b") as file:
            yield file
        return
    path = folder / f".{os.urandom(8).hex()}.tmp"
    try:
        with open(str(path), "x+b") as file:
            yield file
    finally:
        path.unlink(missing_ok=True)


def _open_unnamed(folder: Path) -> int | None:
    if sys.platform == "linux" and os.path.isdir("/proc/self/fd"):
        # The next attempt reports an error that is not for lack of support.
        with contextlib.suppress(OSError):
            return os.open(folder, os.O_TMPFILE | os.O_RDWR, 0o666)
    return None


def give_name(file: IO[bytes], path: Path) -> bool:
    """Name a file of `unnamed_file`. False: the name is taken, and nothing has changed."""
    try:
        if isinstance(file.name, str):
            os.link(file.name, path)
        else:
            # Python follows the link only in a call that has a descriptor.
            os.link(f"/proc/self/fd/{file.fileno()}", path, src_dir_fd=file.fileno())
    except FileExistsError:
        return False
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.ENOTSUP, errno.ENOSYS):
            raise
        raise OSError(error.errno, "the file system has no hard links", str(path)) from None
    return True
