"""The routes of Confluent's REST API. Each translates a request into one call of the service."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from logd.model.schemas import (
    Compatibility,
    RegistryCode,
    RegistryMode,
    Schema,
    SchemaType,
    SubjectSchema,
)
from logd.node.schemas import SchemaService
from logd.registry.requests import Call


class Route(NamedTuple):
    """A method on a path. The handler returns the document, and its name labels the metrics."""

    method: str
    #: `{name}` is one segment, and `[...]` is optional.
    path: str
    handler: Callable[[SchemaService, Call], Awaitable[object]]


async def index(_schemas: SchemaService, _call: Call) -> object:
    return {}


async def list_types(_schemas: SchemaService, _call: Call) -> object:
    return list(SchemaType)


async def list_associations(_schemas: SchemaService, _call: Call) -> object:
    """Serializers ask for these first. Without any, they name the subject after the topic."""
    return []


async def get_id(schemas: SchemaService, call: Call) -> object:
    return _schema_fields(await schemas.by_id(call.caller, call.schema_id), call)


async def get_id_text(schemas: SchemaService, call: Call) -> object:
    return _text(await schemas.by_id(call.caller, call.schema_id), call).encode()


async def list_id_versions(schemas: SchemaService, call: Call) -> object:
    found = await schemas.versions_of_id(call.caller, call.schema_id, deleted=call.flag("deleted"))
    return call.page([{"subject": subject, "version": version} for subject, version in found])


async def list_id_subjects(schemas: SchemaService, call: Call) -> object:
    found = await schemas.versions_of_id(call.caller, call.schema_id, deleted=call.flag("deleted"))
    return call.page(sorted({subject for subject, _ in found}))


async def list_subjects(schemas: SchemaService, call: Call) -> object:
    # `:*:` means every context, and this registry has one.
    prefix = call.text("subjectPrefix").removeprefix(":*:")
    found = await schemas.subjects(call.caller, prefix=prefix, deleted=call.flag("deleted"))
    return call.page(found)


async def list_versions(schemas: SchemaService, call: Call) -> object:
    found = await schemas.versions(call.caller, call.subject, deleted=call.flag("deleted"))
    return call.page(found)


async def get_version(schemas: SchemaService, call: Call) -> object:
    found = await schemas.get(call.caller, call.subject, call.version, deleted=call.flag("deleted"))
    return _version_fields(found, call)


async def get_version_text(schemas: SchemaService, call: Call) -> object:
    found = await schemas.get(call.caller, call.subject, call.version, deleted=call.flag("deleted"))
    return _text(found.schema, call).encode()


async def list_referrers(schemas: SchemaService, call: Call) -> object:
    return call.page(await schemas.referenced_by(call.caller, call.subject, call.version))


async def look_up(schemas: SchemaService, call: Call) -> object:
    found = await schemas.lookup(
        call.caller,
        call.subject,
        call.schema(),
        normalize=call.flag("normalize"),
        deleted=call.flag("deleted"),
    )
    return _version_fields(found, call)


async def register(schemas: SchemaService, call: Call) -> object:
    added = await schemas.register(
        call.caller,
        call.subject,
        call.schema(),
        normalize=call.flag("normalize"),
        schema_id=call.number("id"),
        version=call.number("version"),
    )
    return {"id": added.schema_id}


async def check(schemas: SchemaService, call: Call) -> object:
    version = call.version if call.has("version") else None
    problems = await schemas.check(
        call.caller, call.subject, call.schema(), version, normalize=call.flag("normalize")
    )
    return {
        "is_compatible": not problems,
        **({"messages": problems} if call.flag("verbose") else {}),
    }


async def delete_subject(schemas: SchemaService, call: Call) -> object:
    return await schemas.delete_subject(call.caller, call.subject, permanent=call.flag("permanent"))


async def delete_version(schemas: SchemaService, call: Call) -> object:
    permanent = call.flag("permanent")
    return await schemas.delete_version(
        call.caller, call.subject, call.version, permanent=permanent
    )


async def get_level(schemas: SchemaService, call: Call) -> object:
    level = await schemas.compatibility(
        call.caller, call.subject_if_any, default_to_global=call.flag("defaultToGlobal")
    )
    return {"compatibilityLevel": level}


async def set_level(schemas: SchemaService, call: Call) -> object:
    code = RegistryCode.INVALID_LEVEL
    # A client may send back the document that it has read.
    level = call.choice(Compatibility, code, "compatibility", "compatibilityLevel")
    await schemas.set_compatibility(call.caller, call.subject_if_any, level)
    return {"compatibility": level}


async def delete_level(schemas: SchemaService, call: Call) -> object:
    level = await schemas.set_compatibility(call.caller, call.subject_if_any, None)
    return {"compatibilityLevel": level}


async def get_mode(schemas: SchemaService, call: Call) -> object:
    mode = await schemas.mode(
        call.caller, call.subject_if_any, default_to_global=call.flag("defaultToGlobal")
    )
    return {"mode": mode}


async def set_mode(schemas: SchemaService, call: Call) -> object:
    mode = call.choice(RegistryMode, RegistryCode.INVALID_MODE, "mode")
    await schemas.set_mode(call.caller, call.subject_if_any, mode, force=call.flag("force"))
    return {"mode": mode}


async def delete_mode(schemas: SchemaService, call: Call) -> object:
    return {"mode": await schemas.set_mode(call.caller, call.subject_if_any, None)}


def _text(schema: Schema, call: Call) -> str:
    if schema.type is SchemaType.PROTOBUF and call.text("format") == "serialized":
        return b64encode(schema.serialized).decode()
    return schema.text


def _schema_fields(schema: Schema, call: Call) -> dict[str, object]:
    fields: dict[str, object] = {}
    if schema.type is not SchemaType.AVRO:
        fields["schemaType"] = schema.type
    if schema.references:
        fields["references"] = [
            {"name": each.name, "subject": each.subject, "version": each.version}
            for each in schema.references
        ]
    return fields | {"schema": _text(schema, call)}


def _version_fields(found: SubjectSchema, call: Call) -> dict[str, object]:
    place = {"subject": found.subject, "version": found.version, "id": found.schema_id}
    return place | _schema_fields(found.schema, call)


ROUTES: Final = (
    Route("GET", "/schemas/ids/{id}", get_id),
    Route("GET", "/schemas/ids/{id}/schema", get_id_text),
    Route("GET", "/schemas/ids/{id}/versions", list_id_versions),
    Route("GET", "/schemas/ids/{id}/subjects", list_id_subjects),
    Route("GET", "/schemas/types", list_types),
    Route("GET", "/subjects", list_subjects),
    Route("POST", "/subjects/{subject}", look_up),
    Route("DELETE", "/subjects/{subject}", delete_subject),
    Route("GET", "/subjects/{subject}/versions", list_versions),
    Route("POST", "/subjects/{subject}/versions", register),
    Route("GET", "/subjects/{subject}/versions/{version}", get_version),
    Route("DELETE", "/subjects/{subject}/versions/{version}", delete_version),
    Route("GET", "/subjects/{subject}/versions/{version}/schema", get_version_text),
    Route("GET", "/subjects/{subject}/versions/{version}/referencedby", list_referrers),
    Route("POST", "/compatibility/subjects/{subject}/versions[/{version}]", check),
    Route("GET", "/config[/{subject}]", get_level),
    Route("PUT", "/config[/{subject}]", set_level),
    Route("DELETE", "/config[/{subject}]", delete_level),
    Route("GET", "/mode[/{subject}]", get_mode),
    Route("PUT", "/mode[/{subject}]", set_mode),
    Route("DELETE", "/mode[/{subject}]", delete_mode),
    Route("GET", "/associations/resources/{namespace}/{name}", list_associations),
    Route("GET", "/", index),
)
