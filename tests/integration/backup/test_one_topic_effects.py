"""What the restore of one topic does to a cluster's schemas, level and groups."""

from __future__ import annotations

import asyncio

import pytest
from logd_client.schemas.codec import header
from logd_wire.errors import TopicExistsError

from logd.backups.calls import Progress
from logd.backups.choosing import Choice
from logd.backups.restoring import restore_cluster
from logd.backups.topic_schemas import SchemaConflictError
from logd.model.schemas import Reference
from logd.testing import run, serve
from tests.integration.backup import rig
from tests.integration.backup.rig import Interrupted, at_call, image_of, new_cluster, stored, write
from tests.integration.backup.test_one_topic import has_batches, saved_and_deleted
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.rights import ROOT, services_of
from tests.support.schema_values import avro

VISIT = avro("Visit", references=(Reference("Page", "page", 1),), page="Page")


async def register(cluster, subject, schema):
    return (await services_of(cluster).schemas.register(ROOT, subject, schema)).schema_id


async def save_visits(cluster, backups, subject):
    await cluster.create_topic("t")
    await register(cluster, "page", avro("Page", path="string"))
    await write(cluster, "t", [header(await register(cluster, subject, VISIT)) + b"\x04/a"])
    await register(cluster, "unused", avro("Unused"))
    await backups.create(cluster)


@pytest.mark.parametrize("subject", ["t-value", "shop.Visit"])
def test_missing_schemas_come_along_with_their_ids(backups, subject):
    async def scenario(old):
        await save_visits(old, backups, subject)
        async with new_cluster() as new:
            await backups.restore_topic(new, "t")
            here = image_of(new).schemas
            assert here.resolved(2) == image_of(old).schemas.resolved(2)
            assert (set(here.subjects), dict(here.settings)) == ({"page", subject}, {})
            assert await register(new, "user", avro("User")) == 3

    run(scenario)


@pytest.mark.parametrize("subject", ["t-value", "shop.Visit"])
@pytest.mark.parametrize("second", [avro("User"), VISIT, None], ids=["id", "reference", "future"])
def test_records_that_would_get_another_schema_are_refused(backups, subject, second):
    async def scenario(old):
        await save_visits(old, backups, subject)
        async with new_cluster() as new:
            await register(new, "page", avro("Page", email="string"))
            if second:
                await register(new, "other", second)
            before = image_of(new)
            with pytest.raises(SchemaConflictError, match="schema id 2"):
                await backups.restore_topic(new, "t")
            assert image_of(new).topics == before.topics
            await backups.restore_topic(new, "t", ignore_schemas=True)
            assert (stored(new, "t"), image_of(new).schemas) == (stored(old, "t"), before.schemas)

    run(scenario)


def test_refused_records_are_copied_through_an_empty_node(tmp_path):
    def shell_of(node):
        return Shell(clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": node.grpc})

    path, visit, user = (str(tmp_path / name) for name in ("backup", "visit.avsc", "user.avsc"))
    (tmp_path / "visit.avsc").write_text(avro("Visit", page="string").text)
    (tmp_path / "user.avsc").write_text(avro("User", email="string").text)
    with serve() as node:
        old = shell_of(node)
        old.out("schema", "add", "t-value", visit)
        old.out("produce", "t", "--schema", "t-value", stdin=b'{"page":"/a"}\n')
        old.out("backup", "create", path)
    with serve() as node, serve() as empty:
        live, spare = shell_of(node), shell_of(empty)
        live.out("schema", "add", "users-value", user)
        refused = live.run("backup", "restore", path, "--topic", "t")
        assert (refused.returncode, b"an empty node" in refused.stderr) == (1, True)
        spare.out("backup", "restore", path, "--topic", "t")
        live.out("schema", "add", "t-value", visit)
        decoded = spare.out("consume", "t", "-e", "--decode", "-J")
        live.out("produce", "t", "-J", "--schema", "t-value", stdin=decoded)
        assert live.out("consume", "t", "-e", "--decode") == b'{"page":"/a"}\n'


def test_groups_get_offsets_in_the_copy_of_a_live_topic_unless_declined(backups):
    async def scenario(cluster):
        async def groups_in(name, **options):
            return (await backups.restore_topic(cluster, "t", new_name=name, **options)).groups

        await saved_and_deleted(cluster, backups)
        assert await groups_in("renamed") == await groups_in("t") == ["g"]
        assert await groups_in("copy") == ["g"]
        assert await groups_in("asked", no_offsets=True) == []

    run(scenario)


@pytest.mark.parametrize("is_whole", [True, False])
def test_a_relative_time_continues_with_the_same_backup(backups, is_whole):
    async def restore(cluster, choice, before=None):
        if is_whole:
            calls = rig.Watched(cluster, before, rig.ROOT)
            await restore_cluster(calls, backups.folder, choice, None, Progress(len, len))
        else:
            await backups.restore_topic(cluster, "t", before, choice=choice)

    async def scenario(old):
        log = await saved_and_deleted(old, backups)
        async with new_cluster() as new:
            with pytest.raises(Interrupted):
                await restore(new, Choice(), at_call(1, matches=has_batches))
            await old.create_topic("t")
            await backups.create(old)
            await asyncio.sleep(1)
            with pytest.raises(TopicExistsError, match="--number 1"):
                await restore(new, Choice(at_ms=old.clock.wall_ms()))
            await restore(new, Choice(at_ms=old.clock.wall_ms(), is_relative=True))
            assert stored(new, "t") == log

    run(scenario)
