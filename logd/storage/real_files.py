"""Files on a real file system."""

from __future__ import annotations

import os
import stat
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from logd.model.disk_space import DiskSpace
from logd.platform.files import (
    DIRECTORY_FLAGS,
    KEEP_ACCESS_TIME,
    allocate,
    read_cached,
    start_writeback,
    sync,
    sync_data,
)
from logd.storage.files import Entry, parent_and_name
from logd.storage.no_wait import THIS_THREAD, WouldWait

# `logd backup` imports this package on Windows too.
if sys.platform != "win32":
    import fcntl

#: Whoever opens a partition, or makes one, uses several of its files in a row.
_DIRECTORIES_KEPT = 32
#: Free on a file system that reports no size, such as tmpfs with size=0 and many of FUSE.
_UNLIMITED_BYTES = 1 << 60
#: Every round asks for the free space. A reading this far above the floor is reused for so long.
_AMPLE_BYTES = 4 << 30
_AMPLE_NS = 20_000_000
#: The loop cannot take a reading. For so long, it reuses one that is this far above the floor.
#: The margin covers the largest round of the writer's thread and the small appends that follow.
_ON_LOOP_NS = 100_000_000
_ON_LOOP_MARGIN_BYTES = 128 << 20


#: Told of every completed sync of a file, on whatever thread it ran: path, duration in ns.
Synced = Callable[[str, int], None]


@contextmanager
def _named(path: str) -> Iterator[None]:
    """Let an error say where it was: the system tells the last part of a path, or nothing."""
    try:
        yield
    except OSError as error:
        error.filename = path
        raise


class RealFile:
    """An open file descriptor; closed at the latest when the object goes."""

    __slots__ = ("_path", "_synced", "fd")

    def __init__(self, fd: int, path: str, synced: Synced | None) -> None:
        self.fd = fd
        self._path = path
        self._synced = synced

    def pread(self, size: int, position: int) -> bytes:
        if not THIS_THREAD.may_wait:
            if (cached := read_cached(self.fd, size, position)) is None:
                raise WouldWait
            return cached
        try:
            data = os.pread(self.fd, size, position)
            if len(data) == size or not data:
                return data
            parts = [data]
            read = len(data)
            while read < size and (data := os.pread(self.fd, size - read, position + read)):
                parts.append(data)
                read += len(data)
        except OSError as error:
            error.filename = self._path
            raise
        return b"".join(parts)

    def pwrite(self, buffers: Sequence[bytes | memoryview], position: int) -> int:
        try:
            return os.pwritev(self.fd, buffers, position)
        except OSError as error:
            error.filename = self._path
            raise

    def sync(self) -> None:
        begun_ns = time.monotonic_ns()
        try:
            sync_data(self.fd)
        except OSError as error:
            error.filename = self._path
            raise
        self.note_synced(time.monotonic_ns() - begun_ns)

    def start_writeback(self, position: int, size: int) -> None:
        start_writeback(self.fd, position, size)

    def note_synced(self, took_ns: int) -> None:
        if self._synced is not None:
            self._synced(self._path, took_ns)

    def error(self, number: int) -> OSError:
        """Return the error for an errno that compiled code has met on this file."""
        return OSError(number, os.strerror(number), self._path)

    def truncate(self, size: int) -> None:
        with _named(self._path):
            os.ftruncate(self.fd, size)

    def size(self) -> int:
        return os.fstat(self.fd).st_size

    def allocate(self, size: int) -> None:
        with _named(self._path):
            allocate(self.fd, size)

    def close(self) -> None:
        fd, self.fd = self.fd, -1
        if fd >= 0:
            os.close(fd)

    def __del__(self) -> None:
        self.close()


class RealLock:
    """An flock on an open file."""

    __slots__ = ("_fd",)

    def __init__(self, fd: int) -> None:
        self._fd = fd

    def release(self) -> None:
        fd, self._fd = self._fd, -1
        if fd >= 0:
            os.close(fd)

    def __del__(self) -> None:
        self.release()


class _Directory:
    """An open directory, closed when nobody holds the object any more: keep it beside its `fd`."""

    __slots__ = ("fd",)

    def __init__(self, fd: int) -> None:
        self.fd = fd

    def __del__(self) -> None:
        os.close(self.fd)


class _Directories:
    """The directories used last stay open, by their paths below the root.

    Only this object's owner renames and removes directories. An open one that has another path by
    now, or none, must never be found again: what replaces it may be in use already.
    """

    def __init__(self, root: int) -> None:
        self._lock = threading.Lock()
        self._root = _Directory(root)
        #: The one used last is the last.
        self._open: dict[str, _Directory] = {}
        #: How often paths have changed.
        self._changes = 0

    def get(self, path: str) -> _Directory:
        """Open the directory, component by component from the nearest one that is open."""
        if not THIS_THREAD.may_wait:
            raise WouldWait
        if not path:
            return self._root
        with self._lock:
            changes = self._changes
            found = self._open.pop(path, None)
            if found is not None:
                self._open[path] = found
                return found
        above, name = parent_and_name(path)
        parent = self.get(above)
        opened = _Directory(os.open(name, DIRECTORY_FLAGS, dir_fd=parent.fd))
        with self._lock:
            if changes == self._changes:
                self._open[path] = opened
                if len(self._open) > _DIRECTORIES_KEPT:
                    del self._open[next(iter(self._open))]
        return opened

    def forget(self, path: str) -> None:
        """The path, and every one below it, means something else from now on, or nothing."""
        with self._lock:
            self._changes += 1
            below = f"{path}/"
            for known in [each for each in self._open if each == path or each.startswith(below)]:
                del self._open[known]


class RealFiles:
    """The tree below `root`, which is made (0700) where it is missing.

    No path leaves the root: components are opened one by one and symbolic links are refused.
    `free_bytes_min` is the floor that the writer keeps. No reading near it is reused.
    """

    def __init__(
        self, root: str | os.PathLike[str], *, synced: Synced | None = None, free_bytes_min: int = 0
    ) -> None:
        self._synced = synced
        self._free_bytes_min = free_bytes_min
        self._reading = 0, 0
        self._space = DiskSpace(_UNLIMITED_BYTES)
        Path(root).mkdir(mode=0o700, parents=True, exist_ok=True)
        self._directories = _Directories(os.open(root, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC))

    def _split(self, path: str) -> tuple[_Directory, str]:
        above, name = parent_and_name(path)
        return self._directories.get(above), name

    def open(
        self, path: str, *, create: bool = False, exclusive: bool = False, read_only: bool = False
    ) -> RealFile:
        flags = (os.O_RDONLY if read_only else os.O_RDWR) | os.O_NOFOLLOW | os.O_CLOEXEC
        if create or exclusive:
            flags |= os.O_CREAT
        if exclusive:
            flags |= os.O_EXCL
        with _named(path):
            parent, name = self._split(path)
            try:
                # Else each read of a new batch writes the file's time of access.
                fd = os.open(name, flags | KEEP_ACCESS_TIME, 0o600, dir_fd=parent.fd)
            except PermissionError:
                # Only its owner may ask for that.
                fd = os.open(name, flags, 0o600, dir_fd=parent.fd)
        return RealFile(fd, path, self._synced)

    def list_dir(self, path: str) -> list[Entry]:
        entries = []
        with _named(path):
            directory = self._directories.get(path)
            for name in sorted(os.listdir(directory.fd)):
                info = os.stat(name, dir_fd=directory.fd, follow_symlinks=False)
                is_dir = stat.S_ISDIR(info.st_mode)
                entries.append(Entry(name, is_dir, 0 if is_dir else info.st_size))
        return entries

    def make_dir(self, path: str) -> None:
        with _named(path):
            parent, name = self._split(path)
            os.mkdir(name, 0o700, dir_fd=parent.fd)

    def rename(self, source: str, target: str) -> None:
        with _named(source):
            source_dir, source_name = self._split(source)
            target_dir, target_name = self._split(target)
            os.rename(source_name, target_name, src_dir_fd=source_dir.fd, dst_dir_fd=target_dir.fd)
        self._directories.forget(source)
        self._directories.forget(target)

    def unlink(self, path: str) -> None:
        with _named(path):
            parent, name = self._split(path)
            os.unlink(name, dir_fd=parent.fd)

    def remove_dir(self, path: str) -> None:
        with _named(path):
            parent, name = self._split(path)
            os.rmdir(name, dir_fd=parent.fd)
        self._directories.forget(path)

    def _stat(self, path: str) -> os.stat_result:
        parent, name = self._split(path)
        return os.stat(name, dir_fd=parent.fd, follow_symlinks=False)

    def exists(self, path: str) -> bool:
        if not path:
            return True
        try:
            self._stat(path)
        except FileNotFoundError:
            return False
        return True

    def size(self, path: str) -> int:
        return self._stat(path).st_size

    def sync_dir(self, path: str) -> None:
        with _named(path):
            directory = self._directories.get(path)
            sync(directory.fd)

    def total_bytes(self) -> int:
        root = self._directories.get("")
        info = os.fstatvfs(root.fd)
        return info.f_blocks * info.f_frsize

    def free_bytes(self) -> int:
        now_ns = time.monotonic_ns()
        read_ns, free = self._reading
        if THIS_THREAD.may_wait:
            margin, age_ns_max = _AMPLE_BYTES, _AMPLE_NS
        else:
            margin, age_ns_max = _ON_LOOP_MARGIN_BYTES, _ON_LOOP_NS
        if free - self._free_bytes_min >= margin and now_ns - read_ns < age_ns_max:
            return free
        root = self._directories.get("")
        info = os.fstatvfs(root.fd)
        free = info.f_bavail * info.f_frsize if info.f_blocks or info.f_bavail else _UNLIMITED_BYTES
        self._reading = now_ns, free
        self._space = self._space.updated(free, info.f_files, info.f_favail)
        return free

    def last_space(self) -> DiskSpace:
        return self._space

    def lock(self, path: str) -> RealLock:
        assert sys.platform != "win32", "a node does not run there"
        flags = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
        with _named(path):
            parent, name = self._split(path)
            fd = os.open(name, flags, 0o600, dir_fd=parent.fd)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os.close(fd)
            raise
        return RealLock(fd)
