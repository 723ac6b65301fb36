"""The values of the schema registry, and its error."""

from __future__ import annotations

from enum import IntEnum, StrEnum
from typing import Final, NamedTuple

from logd_wire.deferred import dataclass
from logd_wire.errors import InvalidRequestError
from logd_wire.limits import KIB

#: Text and descriptor of one schema fit into an entry of the metadata log together.
SCHEMA_BYTES_MAX: Final = 256 * KIB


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


@dataclass(frozen=True, slots=True)
class Schema:
    """A valid schema, as the registry stores it."""

    type: SchemaType
    text: str
    references: tuple[Reference, ...]
    #: Protobuf's `FileDescriptorProto`; empty for the other types.
    serialized: bytes
    #: SHA-256 of type, canonical form and references. Equal fingerprints share one id.
    fingerprint: bytes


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
