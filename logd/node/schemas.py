"""The schema registry of the cluster, as any node serves it. See decision 97."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from importlib import import_module
from typing import TYPE_CHECKING, Final
from weakref import WeakValueDictionary

from logd_wire.errors import LogdError
from logd_wire.errors import TimeoutError as CallTimeoutError

from logd.metadata import RaiseLevel
from logd.metadata.commands import SchemaChange
from logd.metadata.schema_image import IMPORTS_MAX, SchemaImage, Version
from logd.metadata.schemas import (
    ALL_VERSIONS,
    ConfigureSubject,
    DeleteSchemas,
    RegisterSchema,
    SchemaCommand,
    doomed,
    registered_as,
)
from logd.model.access import Operation
from logd.model.ids import ID_BYTES
from logd.model.schemas import (
    GLOBAL,
    LATEST,
    NUMBER_MAX,
    Compatibility,
    GivenSchema,
    RegistryCode,
    RegistryMode,
    Resolved,
    Schema,
    SchemaError,
    SubjectSchema,
    check_reference,
    check_subject_name,
    check_version,
)
from logd.node.access import Access
from logd.node.audit import Audit
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.schema_rights import SchemaRights

if TYPE_CHECKING:
    from logd.schemas.checker import Checker

#: A registration is checked again whenever another node has changed its subject meanwhile.
ATTEMPTS_MAX: Final = 100


class SchemaService:
    """Refuses with SchemaError, AuthError, or the LogdError of a cluster without a controller.

    A `version` may be `LATEST`. A `subject` of None means the whole registry. With `deleted`,
    soft-deleted versions count too.
    """

    def __init__(self, broker: Broker, access: Access, audit: Audit, *, has_threads: bool) -> None:
        self._broker = broker
        self._access = access
        self._audit = audit
        self._has_threads = has_threads
        self._rights = SchemaRights(access)
        self._started: Checker | None = None
        #: One node's registrations of a subject take turns, or each would outdate the others.
        self._turns: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def close(self) -> None:
        if self._started is not None:
            await self._started.close()

    # --- reading -----------------------------------------------------------------------------

    async def by_id(self, caller: Caller, schema_id: int) -> Schema:
        """A schema that the caller may not read is refused like a missing one."""
        self._access.check_login(caller)
        image = self._broker.image.schemas
        if not self._rights.may_read_id(caller, image, schema_id):
            image = await self._with_id(caller, schema_id)
        return image.schemas[schema_id]

    async def versions_of_id(
        self, caller: Caller, schema_id: int, *, deleted: bool = False
    ) -> list[tuple[str, int]]:
        """The subjects and versions that hold an id."""
        self._access.check_login(caller)
        found = (await self._with_id(caller, schema_id)).versions_of(schema_id, deleted=deleted)
        return [(it.subject, it.number) for it in found if self._rights.may_see(caller, it.subject)]

    async def subjects(
        self, caller: Caller, *, prefix: str = "", deleted: bool = False
    ) -> list[str]:
        self._access.check_login(caller)
        image = await self._newest()
        return sorted(
            subject
            for subject in image.subjects
            if subject.startswith(prefix)
            and image.has(subject, deleted=deleted)
            and self._rights.may_see(caller, subject)
        )

    async def versions(self, caller: Caller, subject: str, *, deleted: bool = False) -> list[int]:
        self._rights.check(caller, Operation.DESCRIBE, subject)
        image = await self._newest()
        image.check_subject(subject, deleted=deleted)
        return sorted(each.number for each in image.newest_first(subject, deleted=deleted))

    async def get(
        self, caller: Caller, subject: str, version: int = LATEST, *, deleted: bool = False
    ) -> SubjectSchema:
        self._access.check_login(caller)
        check_version(version)
        try:
            image = await self._newest()
        except LogdError:
            # A deserializer asks for references by number, and must work without a controller.
            image = self._broker.image.schemas
            if image.find(subject, version) is None:
                raise
        self._check_version(caller, image, subject, version)
        return _with_schema(image, image.version(subject, version, deleted=deleted))

    async def referenced_by(self, caller: Caller, subject: str, version: int) -> list[int]:
        """The ids of the live schemas that refer to a version."""
        self._rights.check(caller, Operation.DESCRIBE, subject)
        check_version(version)
        image = await self._newest()
        users = image.referring(image.version(subject, version, deleted=True))
        return sorted({it.schema_id for it in users if self._rights.may_see(caller, it.subject)})

    async def lookup(
        self,
        caller: Caller,
        subject: str,
        given: GivenSchema,
        *,
        normalize: bool = False,
        deleted: bool = False,
    ) -> SubjectSchema:
        """The version of the subject that has this schema."""
        self._rights.check(caller, Operation.DESCRIBE, subject)
        image = await self._newest()
        image.check_subject(subject, deleted=deleted)
        new = await self._parse(caller, image, given, normalize=normalize, deleted=True)
        found = image.holding(subject, new.schema.fingerprint, deleted=deleted)
        if found is None:
            raise SchemaError(RegistryCode.SCHEMA_NOT_FOUND, "Schema not found")
        return _with_schema(image, found)

    async def check(
        self,
        caller: Caller,
        subject: str,
        given: GivenSchema,
        version: int | None = None,
        *,
        normalize: bool = False,
    ) -> list[str]:
        """The problems with one version, or those that would keep the schema from registering."""
        self._rights.check(caller, Operation.DESCRIBE, subject)
        if version is not None:
            check_version(version)
        image = await self._newest()
        if version is None or (version == LATEST and not image.has(subject)):
            earlier = image.compared(subject)
        else:
            earlier = [image.version(subject, version)]
        new = await self._parse(caller, image, given, normalize=normalize)
        if version is None and image.holding(subject, new.schema.fingerprint):
            return []
        return await self._problems(image, new, earlier, image.level(subject))

    # --- writing -----------------------------------------------------------------------------

    async def register(
        self,
        caller: Caller,
        subject: str,
        given: GivenSchema,
        *,
        normalize: bool = False,
        schema_id: int = 0,
        version: int = 0,
    ) -> SubjectSchema:
        """Add a version unless the subject has the schema. An import names `schema_id`."""
        if schema_id:
            self._access.check_cluster(caller, Operation.ALTER)
            _check_import(subject, schema_id, version)
        else:
            self._rights.check(caller, Operation.WRITE, subject)
        number = version if schema_id and version != LATEST else 0
        async with self._turns.setdefault(subject, asyncio.Lock()):
            await self._newest()
            for _ in range(ATTEMPTS_MAX):
                added = await self._try(caller, subject, given, normalize, (schema_id, number))
                if added is not None:
                    return added
        raise CallTimeoutError(
            f"subject {subject!r} changed {ATTEMPTS_MAX} times while the schema was checked",
            hint="try again",
        )

    async def _try(
        self,
        caller: Caller,
        subject: str,
        given: GivenSchema,
        normalize: bool,
        kept: tuple[int, int],
    ) -> SubjectSchema | None:
        """Check against this node's image and submit; None if that image was outdated."""
        image, is_import = self._broker.image.schemas, bool(kept[0])
        new = await self._parse(caller, image, given, normalize=normalize, deleted=is_import)
        level, earlier = image.level(subject), [] if is_import else image.compared(subject)
        referenced = (image.referenced(each, deleted=True) for each in new.schema.references)
        command = RegisterSchema(
            subject,
            new.schema,
            level,
            tuple(each.schema_id for each in earlier),
            tuple(each.schema_id for each in referenced),
            *kept,
        )
        if found := registered_as(image, command):
            return _with_schema(image, found)
        if problems := await self._problems(image, new, earlier, level):
            raise SchemaError(
                RegistryCode.INCOMPATIBLE,
                "Schema being registered is incompatible with an earlier schema for subject "
                f"{subject!r} at level {level}: {'; '.join(problems)}",
            )
        reply = await self._submit(command)
        if reply.stale:
            return None
        (number,), schema_id = reply.numbers, reply.schema_id
        if reply.changed:
            verb = "imported" if is_import else "registered"
            self._audit.changed(
                caller, f"{verb} schema {schema_id} as {subject!a} version {number}"
            )
        stored = self._broker.image.schemas.schemas.get(schema_id, new.schema)
        return SubjectSchema(subject, number, schema_id, stored)

    async def delete_subject(
        self, caller: Caller, subject: str, *, permanent: bool = False
    ) -> list[int]:
        """Returns the versions that it deleted. The subject's level and mode go with them."""
        self._rights.check(caller, Operation.DELETE, subject)
        return await self._delete(caller, subject, ALL_VERSIONS, permanent)

    async def delete_version(
        self, caller: Caller, subject: str, version: int, *, permanent: bool = False
    ) -> int:
        self._rights.check(caller, Operation.DELETE, subject)
        check_version(version)
        return (await self._delete(caller, subject, version, permanent))[0]

    async def _delete(
        self, caller: Caller, subject: str, number: int, permanent: bool
    ) -> list[int]:
        image = await self._newest()
        if number == LATEST:
            number = image.version(subject, LATEST, deleted=permanent).number
        command = DeleteSchemas(subject, number, permanent, self._broker.random_bytes(ID_BYTES))
        # The reply to a command that had to be sent twice names no versions.
        expected = [each.number for each in doomed(image, command)]
        what = "all versions" if number == ALL_VERSIONS else f"version {number}"
        how = "permanently deleted" if permanent else "soft-deleted"
        with self._audit.changing(caller, f"{how} {what} of subject {subject!a}"):
            return list((await self._submit(command)).numbers) or expected

    # --- levels and modes --------------------------------------------------------------------

    async def compatibility(
        self, caller: Caller, subject: str | None = None, *, default_to_global: bool = False
    ) -> Compatibility:
        image = await self._settings(caller, subject)
        if subject is not None and not default_to_global and not image.own_level(subject):
            raise _no_level(subject)
        return image.level(subject or GLOBAL)

    async def set_compatibility(
        self, caller: Caller, subject: str | None, level: Compatibility | None
    ) -> Compatibility:
        """None deletes the setting. Returns the level that was set, or the one that was deleted."""
        if subject is None:
            self._access.check_cluster(caller, Operation.ALTER_CONFIGS)
        else:
            self._rights.check(caller, Operation.ALTER_CONFIGS, subject)
        image = await self._newest()
        if level is None and subject is not None and not image.own_level(subject):
            raise _no_level(subject)
        await self._configure(caller, subject, level, is_mode=False)
        return level or image.level(subject or GLOBAL)

    async def mode(
        self, caller: Caller, subject: str | None = None, *, default_to_global: bool = False
    ) -> RegistryMode:
        image = await self._settings(caller, subject)
        if subject is not None and not default_to_global and not image.own_mode(subject):
            raise _no_mode(subject)
        return image.mode(subject or GLOBAL)

    async def set_mode(
        self, caller: Caller, subject: str | None, mode: RegistryMode | None, *, force: bool = False
    ) -> RegistryMode:
        """As `set_compatibility`. IMPORT needs `force` where there are live versions."""
        self._access.check_cluster(caller, Operation.ALTER)
        if subject is not None:
            check_subject_name(subject)
        image = await self._newest()
        if mode is None and subject is not None and not image.own_mode(subject):
            raise _no_mode(subject)
        await self._configure(caller, subject, mode, is_mode=True, force=force)
        return mode or image.mode(subject or GLOBAL)

    async def _settings(self, caller: Caller, subject: str | None) -> SchemaImage:
        if subject is None:
            self._access.check_login(caller)
        else:
            self._rights.check(caller, Operation.DESCRIBE, subject)
        return await self._newest()

    async def _configure(
        self,
        caller: Caller,
        subject: str | None,
        value: str | None,
        *,
        is_mode: bool,
        force: bool = False,
    ) -> None:
        request_id = self._broker.random_bytes(ID_BYTES)
        command = ConfigureSubject(subject or GLOBAL, is_mode, str(value or ""), force, request_id)
        setting = "mode" if is_mode else "compatibility level"
        whose = "the schema registry" if subject is None else f"subject {subject!a}"
        what = f"set the {setting} of {whose} to {value or 'its default'}"
        with self._audit.changing(caller, what) as change:
            if not (await self._submit(command)).changed:
                change.what = ""

    # --- steps -------------------------------------------------------------------------------

    @property
    def _checker(self) -> Checker:
        self._broker.check_running()
        if self._started is None:
            # Most nodes never check a schema, and start faster without the module.
            module = import_module("logd.schemas.checker")
            self._started = module.Checker(blocking=not self._has_threads)
        return self._started

    async def _newest(self) -> SchemaImage:
        """The image with every change that any node has answered."""
        # It changes nothing, and is answered when this node has all that the controller had.
        await self._broker.submit(RaiseLevel(self._broker.image.level))
        return self._broker.image.schemas

    async def _with_id(self, caller: Caller, schema_id: int) -> SchemaImage:
        image = await self._newest()
        if not self._rights.may_read_id(caller, image, schema_id):
            raise SchemaError(RegistryCode.SCHEMA_NOT_FOUND, f"Schema {schema_id} not found")
        return image

    async def _submit(self, command: SchemaCommand) -> SchemaChange:
        reply = await self._broker.submit(command)
        if reply.refusal:
            raise SchemaError(RegistryCode(reply.refusal), reply.message, hint=reply.hint)
        return reply

    def _check_version(self, caller: Caller, image: SchemaImage, subject: str, number: int) -> None:
        """Whoever may read a schema may read the versions that it refers to."""
        found = image.find(subject, number)
        if found is None or not self._rights.may_read(caller, image, [found]):
            self._rights.check(caller, Operation.DESCRIBE, subject)

    async def _parse(
        self,
        caller: Caller,
        image: SchemaImage,
        given: GivenSchema,
        *,
        normalize: bool,
        deleted: bool = False,
    ) -> Resolved:
        """A reference to `LATEST` is stored with the number that it has today."""
        if len(given.references) > IMPORTS_MAX:
            message = f"Invalid schema: it has more than {IMPORTS_MAX} references"
            raise SchemaError(RegistryCode.INVALID_SCHEMA, message)
        references = []
        for each in given.references:
            check_reference(each)
            self._check_version(caller, image, each.subject, each.version)
            found = image.referenced(each, deleted=deleted and each.version != LATEST)
            references.append(replace(each, version=found.number))
        given = replace(given, references=tuple(references))
        imports = image.imports(given.references)
        return Resolved(await self._checker.parse(given, imports, normalize=normalize), imports)

    async def _problems(
        self, image: SchemaImage, new: Resolved, earlier: list[Version], level: Compatibility
    ) -> list[str]:
        if not earlier or level is Compatibility.NONE:
            return []
        resolved = [(each.number, image.resolved(each.schema_id)) for each in earlier]
        return await self._checker.problems(new, resolved, level)


def _with_schema(image: SchemaImage, version: Version) -> SubjectSchema:
    schema_id = version.schema_id
    return SubjectSchema(version.subject, version.number, schema_id, image.schemas[schema_id])


def _check_import(subject: str, schema_id: int, version: int) -> None:
    check_subject_name(subject)
    if version:
        check_version(version)
    if not 1 <= schema_id <= NUMBER_MAX:
        message = f"Invalid schema: an id is between 1 and {NUMBER_MAX}"
        raise SchemaError(RegistryCode.INVALID_SCHEMA, message)


def _no_level(subject: str) -> SchemaError:
    message = f"Subject {subject!r} does not have subject-level compatibility configured"
    return SchemaError(RegistryCode.NO_SUBJECT_LEVEL, message)


def _no_mode(subject: str) -> SchemaError:
    message = f"Subject {subject!r} does not have subject-level mode configured"
    return SchemaError(RegistryCode.NO_SUBJECT_MODE, message)
