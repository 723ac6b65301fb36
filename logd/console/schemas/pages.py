"""The pages of subjects, their versions, and schemas by id."""

from __future__ import annotations

import asyncio
import json
import re
from typing import Final

from logd_client.schemas import SchemaNotFoundError, SchemaRegistry, SchemaVersion
from logd_wire.errors import LogdError

from logd.console.registry import Registry
from logd.console.schemas.difference import difference, laid_out
from logd.console.web import PageRequest, Problem, Response, command_on

#: Each row costs a call of the registry.
_ROWS: Final = 50
_NUMBER_MAX: Final = 2**31 - 1
_FORMATS: Final = {"AVRO": "Avro", "JSON": "JSON Schema", "PROTOBUF": "Protobuf"}
_MEANINGS: Final = {
    "NONE": "Any new version is taken.",
    "BACKWARD": "A new version must read the data of the latest.",
    "BACKWARD_TRANSITIVE": "A new version must read the data of all earlier ones.",
    "FORWARD": "The latest version must read the data of a new one.",
    "FORWARD_TRANSITIVE": "All earlier versions must read the data of a new one.",
    "FULL": "A new version and the latest must read each other's data.",
    "FULL_TRANSITIVE": "A new version and all earlier ones must read each other's data.",
}


async def subjects_page(request: PageRequest) -> Response:
    """`/schemas`. Only the subjects of one page are asked for their latest version."""
    registry, text = request.clients.shared(Registry), request.text("q").casefold()
    every = await registry.ask(SchemaRegistry.subjects)
    paged = request.paged([name for name in every if text in name.casefold()], _ROWS)
    latest = await asyncio.gather(*(_if_left(registry, name, "latest") for name in paged.items))
    rows = zip(paged.items, latest, strict=True)
    return request.page("schemas/list.html", paged=paged, rows=rows, formats=_FORMATS)


async def subject_page(request: PageRequest) -> Response:
    """`/schemas/subjects/SUBJECT`: its versions, the newest first."""
    registry, subject = request.clients.shared(Registry), request.path["subject"]
    versions = await registry.ask(lambda client: client.versions(subject))
    level = await registry.ask(lambda client: client.compatibility(subject))
    paged = request.paged(versions[::-1], _ROWS)
    rows = await asyncio.gather(*(_if_left(registry, subject, each) for each in paged.items))
    return request.page(
        "schemas/subject.html",
        subject=subject,
        topic=await _topic_of(request, subject),
        level=level,
        meaning=_MEANINGS.get(level or "", ""),
        paged=paged,
        rows=filter(None, rows),
        first=min(versions, default=None),
        formats=_FORMATS,
        line=command_on(("schema", "list"), subject),
    )


async def version_page(request: PageRequest) -> Response:
    """`/schemas/subjects/SUBJECT/versions/VERSION`, which may be `latest`."""
    registry, subject = request.clients.shared(Registry), request.path["subject"]
    wanted = "latest" if request.path["version"] == "latest" else _number(request, "version")
    found = await registry.ask(lambda client: client.get(subject, wanted))
    versions = await registry.ask(lambda client: client.versions(subject))
    return request.page(
        "schemas/schema.html",
        subject=subject,
        version=found.version,
        id=found.id,
        schema=found.schema,
        text=laid_out(found.schema.text),
        has_earlier=any(each < found.version for each in versions),
        uses=(),
        formats=_FORMATS,
        line=_command(subject, found.version),
    )


async def id_page(request: PageRequest) -> Response:
    """`/schemas/ids/ID`: the schema that a record names, also if its versions are deleted."""
    id = _number(request, "id")
    schema = await request.clients.shared(Registry).ask(lambda client: client.by_id(id))
    status, body = await request.admin.ask_registry("GET", f"/schemas/ids/{id}/versions")
    listed = json.loads(body)[:_ROWS] if status == 200 else []
    uses = [(each["subject"], each["version"]) for each in listed]
    return request.page(
        "schemas/schema.html",
        subject=None,
        id=id,
        schema=schema,
        text=laid_out(schema.text),
        uses=uses,
        formats=_FORMATS,
        line=_command(*uses[0]) if uses else None,
    )


async def difference_page(request: PageRequest) -> Response:
    """`/schemas/subjects/SUBJECT/difference`: by default from the version before the latest."""
    registry, subject = request.clients.shared(Registry), request.path["subject"]
    to, since = (request.integer(name, low=1, high=_NUMBER_MAX) for name in ("to", "from"))
    versions = await registry.ask(lambda client: client.versions(subject))
    new = await registry.ask(lambda client: client.get(subject, to or "latest"))
    before = max((each for each in versions if each < new.version), default=new.version)
    old = await registry.ask(lambda client: client.get(subject, since or before))
    lines = await registry.compute(
        lambda: difference(laid_out(old.schema.text), laid_out(new.schema.text))
    )
    return request.page(
        "schemas/difference.html",
        subject=subject,
        old=old,
        new=new,
        lines=lines,
        commands=dict.fromkeys(_command(subject, each.version) for each in (old, new)),
    )


def _command(subject: str, version: int) -> str:
    return command_on(("schema", "get"), subject, "--version", version)


def _number(request: PageRequest, part: str) -> int:
    text = request.path[part]
    if re.fullmatch(r"[0-9]{1,10}", text) and 0 < int(text) <= _NUMBER_MAX:
        return int(text)
    raise Problem(404, f"There is no {part} {text[:40]!r}", hint="Give a whole number from 1.")


async def _if_left(registry: Registry, subject: str, version: int | str) -> SchemaVersion | None:
    """A version, unless it has been deleted since it was listed."""
    try:
        return await registry.ask(lambda client: client.get(subject, version))
    except SchemaNotFoundError:
        return None


async def _topic_of(request: PageRequest, subject: str) -> str | None:
    """The topic that the subject is named after, if the visitor can see it."""
    name, _, field = subject.rpartition("-")
    try:
        if field in ("key", "value"):
            return (await request.admin.describe_topic(name)).name
    except LogdError:
        pass
    return None
