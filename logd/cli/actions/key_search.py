"""The search for keys: which records have a key, and which of them is its newest.

A key can be in any partition, so all are read, as for a tombstone in `reports/key_places.py`.
"""

from __future__ import annotations

import marshal
import sqlite3
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Final, Self

from logd_client import Record
from logd_wire import partition_for_key
from logd_wire.errors import LogdError
from logd_wire.limits import KIB, MIB

from logd.cli.exits import UsageProblem

if TYPE_CHECKING:
    from logd_client import Admin

KeyTest = Callable[[bytes | None], bool]

#: What `LatestValues` holds as objects, and again as SQLite's pages.
BUFFER_BYTES: Final = 32 * MIB
#: The memory of a record, or of a header, beside its bytes.
_OBJECT_BYTES: Final = 400


def key_test(
    admin: Admin, key: str, subject: str | None, message: str | None
) -> tuple[bytes, KeyTest]:
    """The key as a producer writes it, and the test of a record's key."""
    text = key.encode("utf-8", "surrogateescape")
    if subject is None:
        return text, lambda stored: stored == text
    from logd_client.schemas import SchemaRegistry

    from logd.cli.input.json_values import key_matcher

    return key_matcher(SchemaRegistry(admin), subject, text, message)


def check_key_options(subject: str | None, message: str | None) -> None:
    """Raises UsageProblem."""
    if message is not None and subject is None:
        raise UsageProblem("--key-message needs --key-schema: it names a message of that schema")


def newest(
    last: Collection[Record[bytes, bytes]], key: bytes, partitions: int
) -> Record[bytes, bytes]:
    """Of a key's last record in each partition, the newest value, or else the newest tombstone."""
    # Of equal timestamps, the partition that producers choose today was written to last.
    home = partition_for_key(key, partitions)
    # A tombstone deletes only in its own partition.
    values = [each for each in last if each.value is not None]
    return max(
        values or last, key=lambda one: (one.timestamp_ms, one.partition == home, one.partition)
    )


class LatestValues:
    """The newest value of each key. What exceeds its buffers is in an unnamed temporary file."""

    def __init__(self) -> None:
        self._buffer: dict[tuple[str, bytes, int], Record[bytes, bytes]] = {}
        self._buffer_bytes = 0
        #: How many records had no key.
        self.keyless = 0
        self._database = sqlite3.connect("")
        self._database.executescript(
            f"PRAGMA cache_size = -{BUFFER_BYTES // KIB}; PRAGMA journal_mode = OFF;"
            "CREATE TABLE last (topic, key, number, record, PRIMARY KEY (topic, key, number));"
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        self._database.close()
        if isinstance(error, sqlite3.OperationalError):
            raise LogdError(
                f"the temporary file of --latest cannot be written: {error}",
                hint="set TMPDIR to a folder with room for the newest values",
            ) from None

    def note(self, records: Iterable[Record[bytes, bytes]]) -> None:
        """Those of a partition must come in offset order."""
        buffer = self._buffer
        for record in records:
            if record.key is None:
                self.keyless += 1
                continue
            buffer[record.topic, record.key, record.partition] = record
            size = _OBJECT_BYTES + len(record.key) + len(record.value or b"")
            for name, value in record.headers:
                size += _OBJECT_BYTES + len(name) + len(value or b"")
            self._buffer_bytes += size
        if self._buffer_bytes > BUFFER_BYTES:
            self._flush()

    def _flush(self) -> None:
        # Sorted, so that each page of the index is visited once.
        rows = ((*at, marshal.dumps(tuple(self._buffer[at]))) for at in sorted(self._buffer))
        self._database.executemany("REPLACE INTO last VALUES (?, ?, ?, ?)", rows)
        self._buffer.clear()
        self._buffer_bytes = 0

    def values(self, partitions: Mapping[str, int]) -> Iterator[Record[bytes, bytes]]:
        """By topic and key, without deleted keys. `partitions`: how many each topic has."""
        self._flush()
        rows = self._database.execute("SELECT topic, key, record FROM last ORDER BY topic, key")
        for (topic, key), found in groupby(rows, itemgetter(0, 1)):
            last: list[Any] = [Record(*marshal.loads(row[2])) for row in found]
            record = last[0] if len(last) == 1 else newest(last, key, partitions[topic])
            if record.value is not None:
                yield record
