"""A backup directory: immutable chunks of logs, and a manifest for each complete backup."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import json
import os
import shutil
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import IO, Any, Final, NamedTuple

from logd_wire import BatchHeader, read_header
from logd_wire.errors import DataLossError, ErrorCode, LogdError
from logd_wire.limits import BATCH_HEADER_BYTES

from logd.cli.exits import NotFound, UsageProblem
from logd.metadata import ClusterImage
from logd.platform.files import sync
from logd.platform.folders import LOCK_FILE, NO_FOLLOW, forget_pages, locked, sync_names
from logd.runtime.quorum.image_codec import decode_image, encode_image
from logd.storage.system_files import is_system_file

FORMAT: Final = 1
_IDENTITY: Final = "logd-backup.json"
_NEWEST: Final = "newest.json"
_PARTIAL: Final = "partial"


class Chunk(NamedTuple):
    """A file with the batches of the offsets from `base_offset` to `end_offset`."""

    base_offset: int
    end_offset: int
    size: int
    sha256: str

    @property
    def name(self) -> str:
        return f"{self.base_offset:020d}-{self.sha256[:16]}.log"


class SavedLog(NamedTuple):
    """One partition. Its chunks have no gap, and the first may begin below `start_offset`."""

    start_offset: int
    end_offset: int
    #: A queue's decisions from this offset on are not restored.
    decided_end: int = 0
    #: The leader's, when it was last read.
    forgotten_end: int = 0
    #: Leader epoch and checksum of the last batch, by which the next backup knows the same log.
    last_batch: str = ""
    chunks: tuple[Chunk, ...] = ()
    #: Whether a chunk may hold a transactional batch or a marker.
    has_transactions: bool = False
    #: The offsets of markers whose transactions are not restored, because they may not be whole.
    late_markers: tuple[int, ...] = ()

    @property
    def size(self) -> int:
        return sum(chunk.size for chunk in self.chunks)

    def to_json(self) -> dict[str, Any]:
        fields = {**self._asdict(), "chunks": [chunk._asdict() for chunk in self.chunks]}
        if not self.has_transactions:
            # A release without transactions reads the rest.
            del fields["has_transactions"], fields["late_markers"]
        return fields

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> SavedLog:
        chunks = tuple(Chunk(**each) for each in fields["chunks"])
        late_markers = tuple(fields.get("late_markers", ()))
        return cls(**fields)._replace(chunks=chunks, late_markers=late_markers)


class Backup(NamedTuple):
    """A complete backup: the content of one manifest."""

    number: int
    backup_id: bytes
    began_ms: int
    image: ClusterImage
    #: By `log_name`.
    logs: dict[str, SavedLog]

    @property
    def size(self) -> int:
        return sum(log.size for log in self.logs.values())


def log_name(topic_id: bytes, partition: int) -> str:
    return f"{topic_id.hex()}-{partition}"


class ChunkWriter:
    """Writes one chunk, which has no name until it is durable."""

    def __init__(self, directory: Path, base_offset: int) -> None:
        self._path = directory / _PARTIAL
        self._base_offset = base_offset
        self._file = _create(self._path)
        self._digest = hashlib.sha256()
        self.size = 0

    def write(self, batches: bytes) -> None:
        self._file.write(batches)
        self._digest.update(batches)
        self.size += len(batches)

    def finish(self, end_offset: int) -> Chunk:
        """Sync and name the file, and read it back."""
        chunk = Chunk(self._base_offset, end_offset, self.size, self._digest.hexdigest())
        _publish(self._file, self._path.with_name(chunk.name))
        _check_chunk(self._path.parent, chunk)
        return chunk

    def close(self) -> None:
        self._file.close()


class Folder:
    """The files of one directory. Damage raises DataLossError that names the file."""

    def __init__(self, path: Path) -> None:
        self.path = path

    @contextlib.contextmanager
    def locked(self, *, writes: bool = False) -> Iterator[None]:
        """Allow one writer or any number of readers. The kernel ends a killed command's lock."""
        if writes:
            self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        else:
            self.cluster_id()
        with contextlib.ExitStack() as stack:
            try:
                stack.enter_context(locked(self.path, exclusive=writes))
            except BlockingIOError:
                raise LogdError(
                    f"another `logd backup` is using {self.path}", hint="wait until it has ended"
                ) from None
            yield

    def cluster_id(self) -> str:
        """The cluster whose backups the directory holds."""
        if not (self.path / _IDENTITY).exists():
            raise NotFound(f"{self.path} is no backup directory: it has no {_IDENTITY}")
        identity = _read(self.path / _IDENTITY)
        if identity["format"] != FORMAT:
            raise LogdError(
                f"{self.path} has format {identity['format']}, and this release reads {FORMAT}",
                hint="use the release that wrote it, or a later one",
                code=ErrorCode.UNSUPPORTED_VERSION,
            )
        return str(identity["cluster_id"])

    def begin(self, cluster_id: str) -> None:
        """Take an empty directory for this cluster, and note that a backup is under way."""
        if not (self.path / _IDENTITY).exists():
            if others := _names_in(self.path) - {_PARTIAL, LOCK_FILE}:
                raise UsageProblem(
                    f"{self.path} has other files, such as {min(others)!r}: "
                    "name a new or empty directory"
                )
            with contextlib.suppress(PermissionError):
                self.path.chmod(0o700)
            _write(self.path / _IDENTITY, {"format": FORMAT, "cluster_id": cluster_id})
        if (own := self.cluster_id()) != cluster_id:
            raise UsageProblem(
                f"{self.path} has backups of cluster {own}, and this is cluster {cluster_id}: "
                "name another directory"
            )
        for name in ("backups", "logs"):
            (self.path / name).mkdir(mode=0o700, exist_ok=True)
        _create(self.path / "unfinished").close()

    @property
    def is_unfinished(self) -> bool:
        """Whether the last `create` runs, or was interrupted."""
        return (self.path / "unfinished").exists()

    # --- manifests ---------------------------------------------------------------------------

    def numbers(self) -> list[int]:
        names = (each.stem for each in self.path.glob("backups/*.json"))
        return sorted(int(name) for name in names if name.isdecimal())

    def _manifest(self, number: int) -> Path:
        return self.path / "backups" / f"{number:06d}.json"

    def load(self, number: int | None = None) -> Backup:
        """The backup of this number, or the newest."""
        numbers = self.numbers()
        if not numbers:
            raise DataLossError(
                f"{self.path} has no complete backup",
                hint=f"run `logd backup create {self.path}` again to finish it",
            )
        if number is not None and number not in numbers:
            raise NotFound(f"{self.path} has no backup {number}: see `logd backup list`")
        found = _read(self._manifest(number or numbers[-1]))
        return Backup(
            found["number"],
            bytes.fromhex(found["backup_id"]),
            found["began_ms"],
            decode_image(base64.b64decode(found["image"])),
            {name: SavedLog.from_json(log) for name, log in found["logs"].items()},
        )

    def commit(self, backup: Backup) -> None:
        """Make the backup complete."""
        sync_names(self.path / "logs")
        sync_names(self.path)
        content = backup._asdict() | {
            "backup_id": backup.backup_id.hex(),
            "image": base64.b64encode(encode_image(backup.image)).decode(),
            "logs": {name: log.to_json() for name, log in backup.logs.items()},
        }
        _write(self._manifest(backup.number), content)
        (self.path / "unfinished").unlink()

    def prune(self, keep: int | None) -> None:
        """Delete all but the newest `keep` backups, and every chunk that no backup needs."""
        for number in self.numbers()[:-keep] if keep else ():
            self._manifest(number).unlink()
        sync_names(self.path / "backups")
        needed: dict[str, set[str]] = {}
        for number in self.numbers():
            for name, log in _read(self._manifest(number))["logs"].items():
                chunks = SavedLog.from_json(log).chunks
                needed.setdefault(name, {_NEWEST}).update(chunk.name for chunk in chunks)
        for directory in self.path.glob("logs/*-*/"):
            if directory.name not in needed:
                shutil.rmtree(directory)
                continue
            for name in _names_in(directory) - needed[directory.name]:
                (directory / name).unlink()

    # --- logs --------------------------------------------------------------------------------

    def newest(self, name: str) -> SavedLog | None:
        """What has been copied of a log, also by a backup that was interrupted."""
        path = self.path / "logs" / name / _NEWEST
        return SavedLog.from_json(_read(path)) if path.exists() else None

    def note(self, name: str, log: SavedLog) -> None:
        _write(self._directory(name) / _NEWEST, log.to_json())

    def new_chunk(self, name: str, base_offset: int) -> ChunkWriter:
        return ChunkWriter(self._directory(name), base_offset)

    def _directory(self, name: str) -> Path:
        directory = self.path / "logs" / name
        directory.mkdir(mode=0o700, exist_ok=True)
        return directory

    def check(self, name: str, chunk: Chunk) -> None:
        _check_chunk(self.path / "logs" / name, chunk)

    def batches(self, name: str, chunks: Iterable[Chunk]) -> Iterator[tuple[BatchHeader, bytes]]:
        for chunk in chunks:
            with (self.path / "logs" / name / chunk.name).open("rb") as file:
                while head := file.read(BATCH_HEADER_BYTES):
                    header = read_header(head)
                    yield header, head + file.read(header.size - len(head))


def _names_in(directory: Path) -> set[str]:
    return {each.name for each in directory.iterdir() if not is_system_file(each.name)}


def _check_chunk(directory: Path, chunk: Chunk) -> None:
    path = directory / chunk.name
    if not path.exists():
        raise _damaged(path, "is missing")
    if (size := path.stat().st_size) != chunk.size:
        raise _damaged(path, f"has {size} bytes instead of {chunk.size}")
    with path.open("rb") as file:
        if hashlib.file_digest(file, "sha256").hexdigest() != chunk.sha256:
            raise _damaged(path, "does not match its checksum")


def _damaged(path: Path, problem: str) -> DataLossError:
    return DataLossError(
        f"the backup is damaged: {path} {problem}",
        hint="use another copy, or another backup with --number; `logd backup create` makes a new "
        "one while the cluster runs",
    )


def _checksum(content: Any) -> str:
    return hashlib.sha256(json.dumps(content).encode()).hexdigest()


def _read(path: Path) -> Any:
    try:
        sealed = json.loads(path.read_bytes())
        if _checksum(sealed["content"]) == sealed["sha256"]:
            return sealed["content"]
    except (ValueError, KeyError, TypeError, RecursionError):
        raise _damaged(path, "cannot be parsed") from None
    raise _damaged(path, "does not match its checksum")


def _write(path: Path, content: Any) -> None:
    with _create(path.with_name(_PARTIAL)) as file:
        file.write(json.dumps({"sha256": _checksum(content), "content": content}).encode())
        _publish(file, path)


def _create(path: Path) -> IO[bytes]:
    return open(path, "wb", opener=lambda name, flags: os.open(name, flags | NO_FOLLOW, 0o600))


def _publish(file: IO[bytes], path: Path) -> None:
    file.flush()
    sync(file.fileno())
    forget_pages(file.fileno())
    file.close()
    path.with_name(_PARTIAL).replace(path)
    sync_names(path.parent)
