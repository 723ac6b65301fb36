"""Where backups are kept: named objects, here as the files of a directory."""

from __future__ import annotations

import contextlib
import errno
import os
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, Protocol

from logd_wire.errors import LogdError
from logd_wire.limits import MIB

from logd.buckets.objects import Entry
from logd.platform.files import sync
from logd.platform.folders import LOCK_FILE, NO_FOLLOW, forget_pages, locked, sync_names
from logd.platform.system_files import is_system_file

#: A file is named `partial.NAME.tmp` until it is durable. Earlier releases leave a `partial`.
_PARTIAL: Final = "partial"
#: Readers share a lock on this folder, because the writer locks the directory itself.
_READERS_FOLDER: Final = "backups"
#: By default, Amazon archives no smaller object.
_ARCHIVED_BYTES_MIN: Final = 128 * 1024


def first_archived(entries: Iterable[Entry]) -> set[Entry]:
    """The objects that a lifecycle rule reaches first: the oldest, and the oldest large one."""
    by_age = sorted((each for each in entries if each.size), key=lambda each: each.modified_ms)
    large = [each for each in by_age if each.size >= _ARCHIVED_BYTES_MIN]
    return {*by_age[:1], *large[:1]}


class Store(Protocol):
    """Objects with keys such as `logs/a/b`. Every call blocks, and any thread may make it."""

    #: The path or URL, for messages.
    where: str

    def writing(self) -> contextlib.AbstractContextManager[None]:
        """Be the only writer, or raise BusyError. Readers need no permission."""

    def reading(self) -> contextlib.AbstractContextManager[None]:
        """Count as a reader for `has_readers`."""

    def has_readers(self) -> bool | None:
        """Whether any process is inside `reading`, or None if the store cannot tell."""

    def put(self, key: str, data: bytes) -> None:
        """Store an object durably. A reader sees all of it or none."""

    def put_if_absent(self, key: str, data: bytes) -> bool:
        """Like `put`, but return False and change nothing if the key has other content."""

    def get(self, key: str) -> bytes | None:
        """The content, or None if there is no such object."""

    def refuse_archived(self, entries: Iterable[Entry]) -> None:
        """Raise LogdError if a sample of these objects has one that is listed, but offline."""

    def names(self) -> set[str]:
        """The first parts of all keys, without those that the store keeps for itself."""

    def list(self, prefix: str = "") -> list[Entry]:
        """The objects at any depth below the folder `prefix`, in no particular order."""

    def delete(self, keys: Iterable[str]) -> None:
        """Delete those of the objects that exist."""


class BusyError(LogdError):
    """Another command writes to the store."""


class DirectoryStore:
    """A `Store` in a directory that only its owner may read."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self.where = str(path)

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        """The kernel ends a killed command's lock."""
        self._path.mkdir(mode=0o700, parents=True, exist_ok=True)
        with contextlib.ExitStack() as stack:
            try:
                stack.enter_context(locked(self._path, exclusive=True))
            except BlockingIOError:
                raise BusyError(
                    f"another `logd backup` is using {self.where}", hint="wait until it has ended"
                ) from None
            if not self.names():
                with contextlib.suppress(PermissionError):
                    self._path.chmod(0o700)
            yield

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            while (folder := self._path / _READERS_FOLDER).is_dir():
                try:
                    stack.enter_context(locked(folder, exclusive=False))
                    break
                except BlockingIOError:
                    # `has_readers` holds the lock for a moment.
                    time.sleep(0.01)
            yield

    def has_readers(self) -> bool:
        try:
            with locked(self._path / _READERS_FOLDER, exclusive=True):
                return False
        except BlockingIOError:
            return True

    def put(self, key: str, data: bytes) -> None:
        """The file is read back from the disk before it gets its name."""
        path = self._path / key
        self._make(path.parent)
        partial = path.with_name(f"{_PARTIAL}.{path.name}.tmp")
        with open(partial, "wb", opener=_open_privately) as file:
            file.write(data)
            file.flush()
            sync(file.fileno())
            forget_pages(file.fileno())
        with partial.open("rb") as written:
            if any(written.read(MIB) != data[at : at + MIB] for at in range(0, len(data), MIB)):
                raise OSError(errno.EIO, "The disk returns other bytes than it got", str(path))
        partial.replace(path)
        sync_names(path.parent)

    def _make(self, directory: Path) -> None:
        if not directory.is_dir():
            self._make(directory.parent)
            directory.mkdir(mode=0o700, exist_ok=True)
            sync_names(directory.parent)

    def put_if_absent(self, key: str, data: bytes) -> bool:
        """The lock keeps other writers from getting between the two steps."""
        if (found := self.get(key)) is None:
            self.put(key, data)
        return found in (None, data)

    def get(self, key: str) -> bytes | None:
        try:
            return (self._path / key).read_bytes()
        except (FileNotFoundError, NotADirectoryError):
            return None

    def refuse_archived(self, entries: Iterable[Entry]) -> None:
        """A directory has no storage classes."""

    def names(self) -> set[str]:
        names = {each.name for each in _children(self._path)} - {LOCK_FILE, _PARTIAL}
        return {name for name in names if not Path(name).match(f"{_PARTIAL}.*.tmp")}

    def list(self, prefix: str = "") -> list[Entry]:
        entries = []
        for child in _children(self._path / prefix):
            key = f"{prefix.rstrip('/')}/{child.name}".lstrip("/")
            if child.is_dir():
                entries += self.list(key)
            elif child.is_file():
                with contextlib.suppress(FileNotFoundError):
                    found = child.stat()
                    entries.append(Entry(key, found.st_size, found.st_mtime_ns // 10**6))
        return entries

    def delete(self, keys: Iterable[str]) -> None:
        directories = set()
        for path in (self._path / key for key in keys):
            with contextlib.suppress(FileNotFoundError):
                path.unlink()
                directories.add(path.parent)
        for directory in directories:
            sync_names(directory)
            if self._path not in (directory, directory.parent):
                # Only an empty one goes.
                with contextlib.suppress(OSError):
                    directory.rmdir()


def _open_privately(name: str, flags: int) -> int:
    return os.open(name, flags | NO_FOLLOW, 0o600)


def _children(directory: Path) -> list[os.DirEntry[str]]:
    try:
        with os.scandir(directory) as children:
            return [each for each in children if not is_system_file(each.name)]
    except (FileNotFoundError, NotADirectoryError):
        return []
