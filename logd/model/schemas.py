"""The values of the schema registry, and its error."""

from __future__ import annotations

import hashlib
from enum import IntEnum, StrEnum
from functools import cached_property
from typing import Final, NamedTuple

from logd_wire.deferred import dataclass
from logd_wire.errors import InvalidRequestError
from logd_wire.limits import KIB

#: Text and descriptor of one schema fit into an entry of the metadata log together.
SCHEMA_BYTES_MAX: Final = 256 * KIB
#: The longest name of a subject or a reference.
SUBJECT_CHARACTERS_MAX: Final = 512
#: The highest id and the highest version: clients read both as int32.
NUMBER_MAX: Final = 2**31 - 1
#: The version that stands for a subject's newest.
LATEST: Final = -1
#: The subject under which the settings of the whole registry are stored.
GLOBAL: Final = ""
#: What a reference counts besides its names.
_REFERENCE_BYTES: Final = 16


class SchemaType(StrEnum):
    AVRO = "AVRO"
    JSON = "JSON"
    PROTOBUF = "PROTOBUF"


class Compatibility(StrEnum):
    """The compatibility level of a subject: which versions must read each other's data."""

    NONE = "NONE"
    BACKWARD = "BACKWARD"
    BACKWARD_TRANSITIVE = "BACKWARD_TRANSITIVE"
    FORWARD = "FORWARD"
    FORWARD_TRANSITIVE = "FORWARD_TRANSITIVE"
    FULL = "FULL"
    FULL_TRANSITIVE = "FULL_TRANSITIVE"


class RegistryMode(StrEnum):
    READWRITE = "READWRITE"
    READONLY = "READONLY"
    IMPORT = "IMPORT"


class RegistryCode(IntEnum):
    """An `error_code` of the REST API. Its first three digits are the HTTP status."""

    INCOMPATIBLE = 409
    SUBJECT_NOT_FOUND = 40401
    VERSION_NOT_FOUND = 40402
    SCHEMA_NOT_FOUND = 40403
    SUBJECT_SOFT_DELETED = 40404
    SUBJECT_NOT_SOFT_DELETED = 40405
    VERSION_SOFT_DELETED = 40406
    VERSION_NOT_SOFT_DELETED = 40407
    NO_SUBJECT_LEVEL = 40408
    NO_SUBJECT_MODE = 40409
    INVALID_SCHEMA = 42201
    INVALID_VERSION = 42202
    INVALID_LEVEL = 42203
    INVALID_MODE = 42204
    NOT_PERMITTED = 42205
    REFERENCED = 42206
    INVALID_SUBJECT = 42208


class SchemaError(InvalidRequestError):
    """A refusal of the registry, with its code in the REST API."""

    def __init__(self, registry_code: RegistryCode, message: str, *, hint: str = "") -> None:
        super().__init__(message, hint=hint)
        self.registry_code = registry_code


@dataclass(frozen=True, slots=True)
class Reference:
    """A version of another subject, which a schema uses under `name`."""

    name: str
    subject: str
    version: int


@dataclass(frozen=True, slots=True)
class GivenSchema:
    """A schema as a client has sent it. Protobuf's `text` may be a descriptor in base64."""

    type: SchemaType
    text: str
    references: tuple[Reference, ...] = ()


@dataclass(frozen=True)
class Schema:
    """A valid schema, as the registry stores it."""

    type: SchemaType
    text: str
    references: tuple[Reference, ...]
    #: Protobuf's `FileDescriptorProto`; empty for the other types.
    serialized: bytes
    #: SHA-256 of type, canonical form and references. Equal fingerprints share one id.
    fingerprint: bytes

    @property
    def size(self) -> int:
        """The bytes of text, descriptor and references."""
        names = sum(len((each.name + each.subject).encode()) for each in self.references)
        references = names + _REFERENCE_BYTES * len(self.references)
        return len(self.text.encode()) + len(self.serialized) + references

    @cached_property
    def guid(self) -> bytes:
        """The 16 bytes that name the schema in a record's header, as Confluent derives them."""
        digest = hashlib.md5(self.text.encode(), usedforsecurity=False)
        for each in self.references:
            digest.update((each.name + each.subject).encode())
            digest.update(each.version.to_bytes(4, signed=True))
        return digest.digest()


class Flaw(NamedTuple):
    """A breach of Avro's specification that does not keep records from being decoded."""

    text: str
    #: False: a new schema may have it too, with a warning.
    is_refused: bool = True


class SubjectSchema(NamedTuple):
    """A version of a subject, with its schema."""

    subject: str
    version: int
    schema_id: int
    schema: Schema


class Parsed(NamedTuple):
    """What the parser of a format makes of a text."""

    text: str
    serialized: bytes
    #: Equal for texts that differ only in layout, or in Protobuf's two encodings.
    canonical: bytes


#: Every schema that one refers to, also indirectly, by its reference's name. Each comes after
#: those that it uses.
Imports = tuple[tuple[str, Schema], ...]


class Resolved(NamedTuple):
    """A schema with all that it refers to."""

    schema: Schema
    imports: Imports


def check_subject_name(subject: str) -> None:
    if not _is_name(subject):
        raise SchemaError(
            RegistryCode.INVALID_SUBJECT,
            f"The specified subject {subject[:64]!a} is not valid",
            hint=f"use 1 to {SUBJECT_CHARACTERS_MAX} printable characters",
        )


def check_version(version: int) -> None:
    if version != LATEST and not 1 <= version <= NUMBER_MAX:
        raise SchemaError(
            RegistryCode.INVALID_VERSION,
            f"The specified version '{version}' is not a valid version id",
            hint=f'use a number from 1 to {NUMBER_MAX}, or "latest"',
        )


def check_reference(reference: Reference) -> None:
    if not _is_name(reference.name) or not _is_name(reference.subject):
        raise SchemaError(
            RegistryCode.INVALID_SCHEMA,
            f"Invalid schema: reference {reference.name[:64]!a} needs a name and a subject of 1 to "
            f"{SUBJECT_CHARACTERS_MAX} printable characters",
        )


def _is_name(name: str) -> bool:
    return 0 < len(name) <= SUBJECT_CHARACTERS_MAX and name.isprintable()
