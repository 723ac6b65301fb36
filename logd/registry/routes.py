"""The routes of Confluent's REST API. Each translates a request into one call of the service."""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from logd_wire.limits import MIB

from logd.model.schemas import (
    Compatibility,
    RegistryCode,
    RegistryMode,
    Schema,
    SchemaError,
    SchemaType,
    SubjectSchema,
)
from logd.node.services.schemas import SchemaService
from logd.registry.requests import MalformedError, RegistryCall

#: Many versions may share one large schema, so a list can be far larger than the registry.
LISTED_BYTES_MAX: Final = 32 * MIB
#: What a listed version counts besides its subject and its schema.
_LISTED_VERSION_BYTES: Final = 512
_ASSOCIATION_FILTERS: Final = ("resourceType", "associationType", "lifecycle")


class Route(NamedTuple):
    """A method on a path. The handler returns the document, and its name labels the metrics."""

    method: str
    #: `{name}` is one segment, and `[...]` is optional.
    path: str
    handler: Callable[[SchemaService, RegistryCall], Awaitable[object]]


async def index(_schemas: SchemaService, _call: RegistryCall) -> object:
    return {}


async def list_types(_schemas: SchemaService, _call: RegistryCall) -> object:
    return list(SchemaType)


async def list_associations(_schemas: SchemaService, call: RegistryCall) -> object:
    """Serializers ask for these first. Without any, they name the subject after the topic."""
    call.allow(*_ASSOCIATION_FILTERS)
    return call.page([])


async def list_contexts(_schemas: SchemaService, call: RegistryCall) -> object:
    return call.page(["."] if ".".startswith(call.text("contextPrefix")) else [])


async def list_schemas(schemas: SchemaService, call: RegistryCall) -> object:
    found = await schemas.all_versions(
        call.caller,
        prefix=_prefix(call),
        deleted=call.flag("deleted"),
        latest_only=call.flag("latestOnly"),
    )
    # No version has aliases, associations or rules.
    call.allow("aliases")
    is_empty = call.text("ruleType") or (
        call.text("lifecycle") != "NONE" and any(map(call.text, _ASSOCIATION_FILTERS))
    )
    listed: list[object] = []
    size = 0
    for each in call.page(() if is_empty else found):
        size += _LISTED_VERSION_BYTES + len(each.subject) + each.schema.size
        if size > LISTED_BYTES_MAX:
            raise MalformedError(
                f"the list has more than {LISTED_BYTES_MAX // MIB} MiB: "
                f"ask for it in parts, with offset and limit={len(listed)}"
            )
        listed.append(_place(each) | _fields(each.schema, each.schema.text))
    return listed


async def get_id(schemas: SchemaService, call: RegistryCall) -> object:
    fields = await _id_fields(schemas, call, _id(call))
    if call.flag("fetchMaxId"):
        fields["maxId"] = await schemas.last_id(call.caller)
    return fields


async def get_id_text(schemas: SchemaService, call: RegistryCall) -> object:
    return str((await _id_fields(schemas, call, _id(call)))["schema"]).encode()


async def get_guid(schemas: SchemaService, call: RegistryCall) -> object:
    return await _id_fields(schemas, call, (await schemas.ids_of_guid(call.caller, call.guid))[0])


async def list_guid_ids(schemas: SchemaService, call: RegistryCall) -> object:
    found = await schemas.ids_of_guid(call.caller, call.guid)
    return [{"context": ".", "id": each} for each in found]


async def list_id_versions(schemas: SchemaService, call: RegistryCall) -> object:
    found = await schemas.versions_of_id(call.caller, _id(call), deleted=call.flag("deleted"))
    return call.page([{"subject": subject, "version": version} for subject, version in found])


async def list_id_subjects(schemas: SchemaService, call: RegistryCall) -> object:
    found = await schemas.versions_of_id(call.caller, _id(call), deleted=call.flag("deleted"))
    return call.page(sorted({subject for subject, _ in found}))


async def list_subjects(schemas: SchemaService, call: RegistryCall) -> object:
    only = _deleted_only(call)
    deleted = call.flag("deleted") or only
    found = await schemas.subjects(
        call.caller, prefix=_prefix(call), deleted=deleted, live=not only
    )
    return call.page(found)


async def list_versions(schemas: SchemaService, call: RegistryCall) -> object:
    only, signed = _deleted_only(call), call.flag("deletedAsNegative")
    deleted = call.flag("deleted") or only
    found = await schemas.versions(call.caller, call.subject, deleted=deleted, signed=True)
    return call.page(each if signed else abs(each) for each in found if each < 0 or not only)


async def get_version(schemas: SchemaService, call: RegistryCall) -> object:
    found = await schemas.get(call.caller, call.subject, call.version, deleted=call.flag("deleted"))
    return await _version_fields(schemas, call, found)


async def get_version_text(schemas: SchemaService, call: RegistryCall) -> object:
    found = await schemas.get(call.caller, call.subject, call.version, deleted=call.flag("deleted"))
    return (await _text(schemas, call, found.schema_id, found.schema)).encode()


async def list_referrers(schemas: SchemaService, call: RegistryCall) -> object:
    deleted = call.flag("deleted")
    found = await schemas.referenced_by(call.caller, call.subject, call.version, deleted=deleted)
    return call.page(found)


async def look_up(schemas: SchemaService, call: RegistryCall) -> object:
    found = await schemas.lookup(
        call.caller,
        call.subject,
        call.schema(),
        normalize=call.normalize,
        deleted=call.flag("deleted"),
    )
    return await _version_fields(schemas, call, found)


async def register(schemas: SchemaService, call: RegistryCall) -> object:
    added = await schemas.register(
        call.caller,
        call.subject,
        call.schema(),
        normalize=call.normalize,
        schema_id=call.number("id"),
        version=call.number("version"),
    )
    if call.number("version") not in (0, added.version):
        schemas.warn_once("the field 'version' of a registration is ignored without an id")
    if call.subject.startswith(":."):
        schemas.warn_once(
            "there are no contexts: ':.NAME:' is an ordinary part of a subject's name"
        )
    # The answer has no text to format.
    call.allow("format")
    return {"id": added.schema_id, "guid": _guid(added.schema)}


async def check(schemas: SchemaService, call: RegistryCall) -> object:
    version = call.version if call.has("version") else None
    problems = await schemas.check(
        call.caller, call.subject, call.schema(), version, normalize=call.normalize
    )
    return {
        "is_compatible": not problems,
        **({"messages": problems} if call.option("verbose", "true") else {}),
    }


async def delete_subject(schemas: SchemaService, call: RegistryCall) -> object:
    return await schemas.delete_subject(call.caller, call.subject, permanent=call.flag("permanent"))


async def delete_version(schemas: SchemaService, call: RegistryCall) -> object:
    permanent = call.flag("permanent")
    return await schemas.delete_version(
        call.caller, call.subject, call.version, permanent=permanent
    )


async def get_level(schemas: SchemaService, call: RegistryCall) -> object:
    level = await schemas.compatibility(
        call.caller, call.subject_if_any, default_to_global=call.flag("defaultToGlobal")
    )
    normalize = await schemas.normalize(call.caller, call.subject_if_any)
    return {"compatibilityLevel": level, **({} if normalize is None else {"normalize": normalize})}


async def set_level(schemas: SchemaService, call: RegistryCall) -> object:
    subject, normalize = _configured(call), call.boolean("normalize")
    # A client may send back the document that it has read.
    names = ("compatibility", "compatibilityLevel")
    done: dict[str, object] = {}
    if normalize is None or any(map(call.field, names)):
        level = call.choice(Compatibility, RegistryCode.INVALID_LEVEL, *names)
        done["compatibility"] = await schemas.set_compatibility(call.caller, subject, level)
    if normalize is not None:
        await schemas.set_normalize(call.caller, subject, normalize)
        done["normalize"] = normalize
    return done


async def delete_level(schemas: SchemaService, call: RegistryCall) -> object:
    level = await schemas.set_compatibility(call.caller, call.subject_if_any, None)
    return {"compatibilityLevel": level}


async def get_mode(schemas: SchemaService, call: RegistryCall) -> object:
    mode = await schemas.mode(
        call.caller, call.subject_if_any, default_to_global=call.flag("defaultToGlobal")
    )
    return {"mode": mode}


async def set_mode(schemas: SchemaService, call: RegistryCall) -> object:
    mode = call.choice(RegistryMode, RegistryCode.INVALID_MODE, "mode")
    await schemas.set_mode(call.caller, _configured(call), mode, force=call.flag("force"))
    return {"mode": mode}


async def delete_mode(schemas: SchemaService, call: RegistryCall) -> object:
    return {"mode": await schemas.set_mode(call.caller, call.subject_if_any, None)}


def _id(call: RegistryCall) -> int:
    # `subject` selects the context of an id, and this registry has one.
    call.allow("subject")
    return call.schema_id


def _prefix(call: RegistryCall) -> str:
    # `:*:` means every context, and `:.:` the default one.
    return re.sub(r"^:[*.]:", "", call.text("subjectPrefix"))


def _deleted_only(call: RegistryCall) -> bool:
    # The second is the spelling of confluent-kafka for Python.
    return call.flag("deletedOnly") or call.flag("deleted_only")


def _configured(call: RegistryCall) -> str | None:
    subject = call.subject_if_any
    if subject and re.fullmatch(r":\.[^:]*:", subject):
        raise SchemaError(
            RegistryCode.NOT_PERMITTED,
            "settings of a context are not supported",
            hint="set them for each subject, or for the whole registry",
        )
    return subject


async def _text(schemas: SchemaService, call: RegistryCall, schema_id: int, schema: Schema) -> str:
    # With one context, the subject of a reference has one spelling.
    call.allow("referenceFormat", "reference_format")
    wanted = call.option("format", "default", "resolved", "serialized")
    if wanted == "resolved":
        return (await schemas.written_out(call.caller, schema_id)).text
    if wanted == "serialized" and schema.type is SchemaType.PROTOBUF:
        return b64encode(schema.serialized).decode()
    return schema.text


def _guid(schema: Schema) -> str:
    digits = schema.guid.hex()
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"


def _fields(schema: Schema, text: str) -> dict[str, object]:
    fields: dict[str, object] = {}
    if schema.type is not SchemaType.AVRO:
        fields["schemaType"] = schema.type
    if schema.references:
        fields["references"] = [
            {"name": each.name, "subject": each.subject, "version": each.version}
            for each in schema.references
        ]
    return fields | {"schema": text}


def _place(found: SubjectSchema) -> dict[str, object]:
    place = {"subject": found.subject, "version": found.version, "id": found.schema_id}
    return place | {"guid": _guid(found.schema)}


async def _id_fields(
    schemas: SchemaService, call: RegistryCall, schema_id: int
) -> dict[str, object]:
    schema = await schemas.by_id(call.caller, schema_id)
    return _fields(schema, await _text(schemas, call, schema_id, schema)) | {"guid": _guid(schema)}


async def _version_fields(
    schemas: SchemaService, call: RegistryCall, found: SubjectSchema
) -> object:
    text = await _text(schemas, call, found.schema_id, found.schema)
    return _place(found) | _fields(found.schema, text)


ROUTES: Final = (
    Route("GET", "/schemas/ids/{id}", get_id),
    Route("GET", "/schemas/ids/{id}/schema", get_id_text),
    Route("GET", "/schemas/ids/{id}/versions", list_id_versions),
    Route("GET", "/schemas/ids/{id}/subjects", list_id_subjects),
    Route("GET", "/schemas/guids/{guid}", get_guid),
    Route("GET", "/schemas/guids/{guid}/ids", list_guid_ids),
    Route("GET", "/schemas", list_schemas),
    Route("GET", "/contexts", list_contexts),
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
