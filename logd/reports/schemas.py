"""The documents of the schema registry's subjects and versions."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from logd_client.schemas import Schema, SchemaVersion


def version_summary(found: SchemaVersion) -> dict[str, Any]:
    """subject, version, id and type."""
    return {
        "subject": found.subject,
        "version": found.version,
        "id": found.id,
        "type": found.schema.type,
    }


def schema_document(schema: Schema) -> dict[str, Any]:
    """type, references, and the text as `schema`."""
    references = [
        {"name": each.name, "subject": each.subject, "version": each.version}
        for each in schema.references
    ]
    return {"type": schema.type, "references": references, "schema": schema.text}
