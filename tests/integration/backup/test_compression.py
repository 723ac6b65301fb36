"""A restored topic enforces its codec only if it did, or if `-c` sets it."""

import pytest

from logd.model.compression import is_enforced
from logd.testing import run
from tests.integration.backup.rig import image_of, new_cluster

LZ4 = {"compression.type": "lz4"}


@pytest.mark.parametrize("way", ["whole", "topic", "-c"])
def test_a_restore_keeps_whether_the_codec_is_enforced(backups, way):
    async def scenario(old):
        await old.create_topic("on", config=LZ4)
        await old.create_topic("off", config=LZ4 | {"compression.enforced": "false"})
        await backups.create(old)
        async with new_cluster() as new:
            if way == "whole":
                await backups.restore(new)
            else:
                await backups.restore_topic(new, "on")
                await backups.restore_topic(new, "off", config=LZ4 if way == "-c" else {})
            found = [is_enforced(image_of(new).topic_named(it).config) for it in ("on", "off")]
            assert found == [True, way == "-c"]

    run(scenario)
