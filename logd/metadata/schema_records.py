"""The schema registry's records of the metadata log. The rules of `records` hold for them."""

from __future__ import annotations

from typing import ClassVar

from logd_wire.deferred import dataclass

from logd.model.levels import NORMALIZE_LEVEL, SCHEMA_LEVEL
from logd.model.schemas import Schema


@dataclass(frozen=True, slots=True)
class SchemaAdded:
    """A schema got an id."""

    version: ClassVar[int] = SCHEMA_LEVEL

    schema_id: int
    schema: Schema


@dataclass(frozen=True, slots=True)
class SchemaVersionAdded:
    """A subject got a version. Only a snapshot or a restore adds one that is soft-deleted."""

    version: ClassVar[int] = SCHEMA_LEVEL

    subject: str
    number: int
    schema_id: int
    deleted: bool = False


@dataclass(frozen=True, slots=True)
class SchemaVersionsDeleted:
    """Versions of a subject were deleted. An id is retired with the last version that holds it."""

    version: ClassVar[int] = SCHEMA_LEVEL

    subject: str
    numbers: tuple[int, ...]
    permanent: bool


@dataclass(frozen=True, slots=True)
class SubjectConfigured:
    """The settings of a subject, or with an empty name those of the registry, were replaced."""

    subject: str
    #: A `Compatibility` and a `RegistryMode`; empty: not set.
    compatibility: str = ""
    mode: str = ""
    #: "true" or "false"; empty: not set.
    normalize: str = ""

    @property
    def version(self) -> int:
        return NORMALIZE_LEVEL if self.normalize else SCHEMA_LEVEL


@dataclass(frozen=True, slots=True)
class SchemaIdRetired:
    """An id belonged to a schema that is gone. Snapshots and restores have this record."""

    version: ClassVar[int] = SCHEMA_LEVEL

    schema_id: int
    fingerprint: bytes


@dataclass(frozen=True, slots=True)
class SchemaIdsReserved:
    """New schemas get ids above `last_id`."""

    version: ClassVar[int] = SCHEMA_LEVEL

    last_id: int


SchemaRecord = (
    SchemaAdded
    | SchemaVersionAdded
    | SchemaVersionsDeleted
    | SubjectConfigured
    | SchemaIdRetired
    | SchemaIdsReserved
)
