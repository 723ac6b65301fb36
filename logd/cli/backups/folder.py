"""The backups in a store: immutable chunks of logs, and a manifest for each complete backup."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import io
import json
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Final, NamedTuple

from logd_wire import BatchHeader, read_header
from logd_wire.errors import DataLossError, ErrorCode, LogdError
from logd_wire.limits import BATCH_HEADER_BYTES

from logd.cli.backups.store import DirectoryStore, Store
from logd.cli.exits import NotFound, UsageProblem
from logd.metadata import ClusterImage
from logd.runtime.quorum.image_codec import decode_image, encode_image

FORMAT: Final = 1
_IDENTITY: Final = "logd-backup.json"
_NEWEST: Final = "newest.json"
_UNFINISHED: Final = "unfinished"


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


def chunk_key(name: str, chunk: Chunk) -> str:
    return f"logs/{name}/{chunk.name}"


class ChunkWriter:
    """Collects one chunk in memory. Only `finish` blocks."""

    def __init__(self, store: Store, name: str, base_offset: int) -> None:
        self._store = store
        self._name = name
        self._base_offset = base_offset
        self._buffer = io.BytesIO()
        self.size = 0

    def write(self, batches: bytes) -> None:
        self.size += self._buffer.write(batches)

    def finish(self, end_offset: int) -> Chunk:
        data = self._buffer.getvalue()
        chunk = Chunk(self._base_offset, end_offset, self.size, hashlib.sha256(data).hexdigest())
        self._store.put(chunk_key(self._name, chunk), data)
        return chunk

    def close(self) -> None:
        self._buffer.close()


class Folder:
    """The backups in a directory or a bucket.

    Every call blocks. Damage raises DataLossError that names the object.
    """

    def __init__(self, store: Store | Path) -> None:
        self.store: Store = DirectoryStore(store) if isinstance(store, Path) else store
        self.where = self.store.where

    @contextlib.contextmanager
    def locked(self, *, writes: bool = False) -> Iterator[None]:
        """Allow one writer, and any number of readers beside it."""
        if not writes:
            self.cluster_id()
        elif (names := self.store.names()) and _IDENTITY not in names:
            raise UsageProblem(
                f"{self.where} has other files, such as {min(names)!r}: "
                "name a new or empty directory or prefix"
            )
        with self.store.writing() if writes else contextlib.nullcontext():
            yield

    def cluster_id(self) -> str:
        """The cluster whose backups these are."""
        if (identity := self._find(_IDENTITY)) is None:
            raise NotFound(f"{self.where} is no backup directory: it has no {_IDENTITY}")
        if identity["format"] != FORMAT:
            raise LogdError(
                f"{self.where} has format {identity['format']}, and this release reads {FORMAT}",
                hint="use the release that wrote it, or a later one",
                code=ErrorCode.UNSUPPORTED_VERSION,
            )
        return str(identity["cluster_id"])

    def begin(self, cluster_id: str) -> None:
        """Take an empty store for this cluster, and note that a backup is under way."""
        if self.store.get(_IDENTITY) is None:
            self.store.put_if_absent(_IDENTITY, _seal({"format": FORMAT, "cluster_id": cluster_id}))
        if (own := self.cluster_id()) != cluster_id:
            raise UsageProblem(
                f"{self.where} has backups of cluster {own}, and this is cluster {cluster_id}: "
                "name another directory or prefix"
            )
        self.store.put(_UNFINISHED, b"")

    @property
    def is_unfinished(self) -> bool:
        """Whether the last `create` runs, or was interrupted."""
        return self.store.get(_UNFINISHED) is not None

    # --- manifests ---------------------------------------------------------------------------

    def numbers(self) -> list[int]:
        found = (re.fullmatch(r"backups/(\d+)\.json", x.key) for x in self.store.list("backups"))
        return sorted(int(each[1]) for each in found if each)

    def _manifest(self, number: int) -> str:
        return f"backups/{number:06d}.json"

    def load(self, number: int | None = None) -> Backup:
        """The backup of this number, or the newest."""
        numbers = self.numbers()
        if not numbers:
            raise DataLossError(
                f"{self.where} has no complete backup",
                hint=f"run `logd backup create {self.where}` again to finish it",
            )
        if number is not None and number not in numbers:
            raise NotFound(f"{self.where} has no backup {number}: see `logd backup list`")
        found = self._read(self._manifest(number or numbers[-1]))
        return Backup(
            found["number"],
            bytes.fromhex(found["backup_id"]),
            found["began_ms"],
            decode_image(base64.b64decode(found["image"])),
            {name: SavedLog.from_json(log) for name, log in found["logs"].items()},
        )

    def commit(self, backup: Backup) -> None:
        """Make the backup complete."""
        content = backup._asdict() | {
            "backup_id": backup.backup_id.hex(),
            "image": base64.b64encode(encode_image(backup.image)).decode(),
            "logs": {name: log.to_json() for name, log in backup.logs.items()},
        }
        if not self.store.put_if_absent(self._manifest(backup.number), _seal(content)):
            raise LogdError(
                f"{self.where} has got a backup {backup.number} from another run",
                hint="run this command again",
                retriable=True,
            )
        self.store.delete([_UNFINISHED])

    def prune(self, keep: int | None) -> None:
        """Delete all but the newest `keep` backups, and every chunk that no backup needs."""
        self.store.delete(map(self._manifest, self.numbers()[:-keep] if keep else ()))
        needed: set[str] = set()
        for number in self.numbers():
            for name, log in self._read(self._manifest(number))["logs"].items():
                needed.add(f"logs/{name}/{_NEWEST}")
                needed.update(chunk_key(name, each) for each in SavedLog.from_json(log).chunks)
        self.store.delete({each.key for each in self.store.list("logs")} - needed)

    # --- logs --------------------------------------------------------------------------------

    def newest(self, name: str) -> SavedLog | None:
        """What has been copied of a log, also by a backup that was interrupted."""
        found = self._find(f"logs/{name}/{_NEWEST}")
        return None if found is None else SavedLog.from_json(found)

    def note(self, name: str, log: SavedLog) -> None:
        self.store.put(f"logs/{name}/{_NEWEST}", _seal(log.to_json()))

    def new_chunk(self, name: str, base_offset: int) -> ChunkWriter:
        return ChunkWriter(self.store, name, base_offset)

    def read(self, name: str, chunk: Chunk) -> bytes:
        """The bytes of a chunk, checked against its size and hash."""
        key = chunk_key(name, chunk)
        if (data := self.store.get(key)) is None:
            raise self.damaged(key, "is missing")
        if len(data) != chunk.size:
            raise self.damaged(key, f"has {len(data)} bytes instead of {chunk.size}")
        if hashlib.sha256(data).hexdigest() != chunk.sha256:
            raise self.damaged(key, "does not match its checksum")
        return data

    def check(self, name: str, chunk: Chunk) -> None:
        self.read(name, chunk)

    def batches(self, name: str, chunks: Iterable[Chunk]) -> Iterator[tuple[BatchHeader, bytes]]:
        for chunk in chunks:
            with io.BytesIO(self.read(name, chunk)) as file:
                while head := file.read(BATCH_HEADER_BYTES):
                    header = read_header(head)
                    yield header, head + file.read(header.size - len(head))

    # --- objects -----------------------------------------------------------------------------

    def damaged(self, key: str, problem: str) -> DataLossError:
        return DataLossError(
            f"the backup is damaged: {self.where}/{key} {problem}",
            hint="use another copy, or another backup with --number; `logd backup create` makes a "
            "new one while the cluster runs",
        )

    def _read(self, key: str) -> Any:
        if (content := self._find(key)) is None:
            raise self.damaged(key, "is missing")
        return content

    def _find(self, key: str) -> Any:
        """The content of a sealed object, or None if it is missing."""
        if (data := self.store.get(key)) is None:
            return None
        try:
            sealed = json.loads(data)
            if _checksum(sealed["content"]) == sealed["sha256"]:
                return sealed["content"]
        except (ValueError, KeyError, TypeError, RecursionError):
            raise self.damaged(key, "cannot be parsed") from None
        raise self.damaged(key, "does not match its checksum")


def _checksum(content: Any) -> str:
    return hashlib.sha256(json.dumps(content).encode()).hexdigest()


def _seal(content: Any) -> bytes:
    return json.dumps({"sha256": _checksum(content), "content": content}).encode()
