"""Schemas come back from a backup with their ids."""

from __future__ import annotations

from dataclasses import replace

import pytest
from logd_wire.errors import LogdError, TopicExistsError

from logd.metadata.restore import SCHEMA_IDS_SKIPPED
from logd.model.schemas import NUMBER_MAX, Compatibility, Reference, RegistryMode
from logd.testing import run
from tests.integration.backup.rig import Interrupted, at_call, image_of, new_cluster
from tests.support.rights import ROOT, services_of
from tests.support.schema_values import avro


def test_an_interrupted_restore_brings_all_schemas_and_skips_later_ids(backups):
    async def scenario(old):
        registry = services_of(old).schemas
        # Together they are larger than one step may be.
        for number in range(4):
            large = avro(f"Large{number}", **{f"{'f' * 200}{n}": "int" for n in range(700)})
            await registry.register(ROOT, f"large{number}", large)
        await registry.register(ROOT, "user", avro(references=(Reference("Large0", "large0", 1),)))
        await registry.set_compatibility(ROOT, "user", Compatibility.FULL)
        await registry.delete_subject(ROOT, "large1")
        await registry.delete_subject(ROOT, "large2")
        await registry.delete_subject(ROOT, "large2", permanent=True)
        await registry.register(
            ROOT, "last", replace(large, text=large.text.replace("int", "long"))
        )
        await backups.create(old)
        before = image_of(old).schemas
        async with new_cluster() as new:
            restored = services_of(new).schemas
            with pytest.raises(Interrupted):
                await backups.restore(new, at_call(3, matches=lambda it: getattr(it, "records", 0)))
            assert 0 < len(image_of(new).schemas.schemas) < len(before.schemas)
            for write in (
                restored.register(ROOT, "s", avro()),
                restored.set_compatibility(ROOT, None, Compatibility.NONE),
            ):
                with pytest.raises(LogdError, match="being restored"):
                    await write
            assert await backups.restore(new)
            assert image_of(new).schemas == replace(before, last_id=6 + SCHEMA_IDS_SKIPPED)
            assert (await restored.register(ROOT, "s", avro())).schema_id == 7 + SCHEMA_IDS_SKIPPED

    run(scenario)


def test_a_restore_near_the_last_id_leaves_ids_and_needs_a_cluster_without_any(backups):
    async def scenario(old):
        registry = services_of(old).schemas
        await registry.set_mode(ROOT, "s", RegistryMode.IMPORT)
        await registry.register(ROOT, "s", avro(), schema_id=NUMBER_MAX - 10)
        await backups.create(old)
        async with backups.restored() as new:
            added = await services_of(new).schemas.register(ROOT, "t", avro("Other"))
            assert added.schema_id == NUMBER_MAX - 4
        async with new_cluster() as new:
            registry = services_of(new).schemas
            await registry.register(ROOT, "own", avro())
            with pytest.raises(TopicExistsError, match="it has subject 'own'"):
                await backups.restore(new)
            for permanent in (False, True):
                await registry.delete_subject(ROOT, "own", permanent=permanent)
            with pytest.raises(TopicExistsError, match="it has given out schema ids"):
                await backups.restore(new)

    run(scenario)
