"""Schemas and records of the registry for tests."""

from __future__ import annotations

import json
from hashlib import sha256

from logd.metadata.schema_records import (
    SchemaAdded,
    SchemaIdRetired,
    SchemaIdsReserved,
    SchemaVersionAdded,
    SchemaVersionsDeleted,
    SubjectConfigured,
)
from logd.model.schemas import GivenSchema, Reference, Schema, SchemaType


def stored(text, *references):
    """A reference is a subject and a version."""
    used = tuple(Reference(subject, subject, version) for subject, version in references)
    return Schema(
        SchemaType.AVRO, text, used, b"", sha256(repr((text, references)).encode()).digest()
    )


_FINGERPRINT = bytes(range(32))
_PROTOBUF = Schema(SchemaType.PROTOBUF, "text", (Reference("a", "b", 2),), b"\n\1x", _FINGERPRINT)
#: One record of each kind.
SCHEMA_RECORDS = [
    SchemaAdded(7, _PROTOBUF),
    SchemaVersionAdded("t-value", 3, 7, True),
    SchemaVersionsDeleted("t-value", (1, 3), True),
    SubjectConfigured("t-value", "FULL", "IMPORT"),
    SchemaIdRetired(6, _FINGERPRINT),
    SchemaIdsReserved(9),
]


def avro(name="Order", *, references=(), **fields):
    """A record as a client sends it, with the type of each field."""
    listed = [{"name": field, "type": kind} for field, kind in fields.items()]
    text = json.dumps({"type": "record", "name": name, "fields": listed})
    return GivenSchema(SchemaType.AVRO, text, references)
