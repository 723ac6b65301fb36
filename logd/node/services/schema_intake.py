"""What a node does with a schema that it is sent: parse it, find it, and judge it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from logd.metadata.schema_image import IMPORTS_MAX, SchemaImage, Version
from logd.model.schemas import (
    LATEST,
    Compatibility,
    GivenSchema,
    RegistryCode,
    Resolved,
    Schema,
    SchemaError,
    SchemaType,
    check_reference,
)
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.services.schema_rights import SchemaRights

if TYPE_CHECKING:
    from logd.schemas.checker import Checker


class SchemaIntake:
    """The steps of the schema service that need the checker. None changes the registry."""

    def __init__(
        self,
        broker: Broker,
        rights: SchemaRights,
        warn: Callable[[str], None],
        *,
        has_threads: bool,
    ) -> None:
        self._broker = broker
        self._rights = rights
        self._warn = warn
        self._has_threads = has_threads
        self._started: Checker | None = None

    async def close(self) -> None:
        if self._started is not None:
            await self._started.close()

    @property
    def _checker(self) -> Checker:
        self._broker.check_running()
        if self._started is None:
            # Most nodes never check a schema, and start faster without the module.
            from logd.schemas.checker import Checker

            self._started = Checker(blocking=not self._has_threads)
        return self._started

    def pinned(
        self, caller: Caller, image: SchemaImage, given: GivenSchema, *, deleted: bool = False
    ) -> GivenSchema:
        """Check the references, and give those to `LATEST` the number that it has today."""
        if len(given.references) > IMPORTS_MAX:
            message = f"Invalid schema: it has more than {IMPORTS_MAX} references"
            raise SchemaError(RegistryCode.INVALID_SCHEMA, message)
        references = []
        for each in given.references:
            check_reference(each)
            self._rights.check_version(caller, image, each.subject, each.version)
            found = image.referenced(each, deleted=deleted and each.version != LATEST)
            references.append(replace(each, version=found.number))
        return replace(given, references=tuple(references))

    async def parse(
        self, image: SchemaImage, given: GivenSchema, *, normalize: bool, is_import: bool = False
    ) -> Resolved:
        """A JSON Schema that breaks its draft passes if it is being imported, or has been."""
        imports = image.imports(given.references)
        try:
            schema = await self._checker.parse(given, imports, normalize=normalize)
        except SchemaError:
            if given.type is SchemaType.JSON:
                with contextlib.suppress(SchemaError):
                    schema = await self._checker.unchecked(given)
                    if is_import or schema.fingerprint in image.ids:
                        return Resolved(schema, imports)
            raise
        return Resolved(schema, imports)

    async def find(
        self,
        image: SchemaImage,
        subject: str,
        given: GivenSchema,
        *,
        normalize: bool,
        deleted: bool = False,
    ) -> tuple[Resolved, Version | None]:
        """The parsed schema, and the version of the subject that has it in any spelling."""
        by_setting = not normalize and bool(image.normalize(subject))
        new = await self.parse(image, given, normalize=normalize or by_setting)
        fingerprint = new.schema.fingerprint
        if found := image.holding(subject, fingerprint, deleted=deleted):
            return new, found
        if by_setting and given.type is SchemaType.JSON:
            # The version may be older than the setting. Only here does it change a fingerprint.
            as_sent = await self.parse(image, given, normalize=False)
            return new, image.holding(subject, as_sent.schema.fingerprint, deleted=deleted)
        if given.type is SchemaType.AVRO and not given.references:
            for each in image.newest_first(subject, deleted=deleted):
                # A version that is too large to write out cannot be the one that was sent.
                with contextlib.suppress(SchemaError):
                    whole = await self.written_out(image, image.schemas[each.schema_id])
                    if whole.fingerprint == fingerprint:
                        return new, each
        if given.type is SchemaType.PROTOBUF:
            for each in image.newest_first(subject, deleted=deleted):
                if await self._is_reordered(new, image.schemas[each.schema_id]):
                    return new, each
        return new, None

    async def _is_reordered(self, new: Resolved, stored: Schema) -> bool:
        """Java prints the oneofs and imports of a `.proto` file in an order of its own."""
        sent, form = new.schema, self._checker.written_out
        return (
            len(sent.serialized) == len(stored.serialized)
            and set(sent.references) == set(stored.references)
            and await form(new) == await form(Resolved(stored, new.imports))
        )

    async def written_out(self, image: SchemaImage, schema: Schema) -> Schema:
        if schema.type is not SchemaType.AVRO or not schema.references:
            return schema
        return await self._checker.written_out(Resolved(schema, image.imports(schema.references)))

    async def problems(
        self, image: SchemaImage, subject: str, new: Resolved, earlier: list[Version]
    ) -> list[str]:
        """Why the schema may not follow these versions. A new flaw raises SchemaError."""
        if new.schema.type is SchemaType.AVRO and new.schema.fingerprint not in image.ids:
            await self._check_flaws(image, subject, new)
        level = image.level(subject)
        if not earlier or level is Compatibility.NONE:
            return []
        resolved = [(each.number, image.resolved(each.schema_id)) for each in earlier]
        return await self._checker.problems(new, resolved, level)

    async def _check_flaws(self, image: SchemaImage, subject: str, new: Resolved) -> None:
        """A version may keep the flaws of the one before it, so an imported subject can evolve."""
        latest, before = next(image.newest_first(subject), None), None
        if latest and image.schemas[latest.schema_id].type is SchemaType.AVRO:
            before = image.resolved(latest.schema_id)
        if flaws := await self._checker.flaws(new, before):
            if flaws[0].is_refused:
                raise SchemaError(RegistryCode.INVALID_SCHEMA, f"Invalid schema: {flaws[0].text}")
            self._warn(f"Java may refuse a schema of subject {subject!a}: {flaws[0].text!a}")
