"""The judge of skipped topics, between a source's offsets and the code of a real node."""

import pytest

from logd.mirror.choosing import Action, Plan, Selection
from logd.mirror.skips import Skips
from logd.mirror.source_types import Offsets
from logd.testing import run
from tests.integration.mirrored.rig import mirrored


class SourceOfOneRecord:
    async def offsets(self, partitions):
        return dict.fromkeys(partitions, Offsets(0, 1, 1))


@pytest.mark.parametrize(("source_id", "is_harmless"), [(b"", True), (bytes(16), False)])
def test_a_topic_that_is_deleted_during_a_round_raises_no_error(source_id, is_harmless):
    async def scenario(cluster):
        target, topic_id = await mirrored(cluster, records=1)
        await target.finish(topic_id)
        await target.connect()
        await cluster.admin().delete_topic("t")
        plan = Plan("t", Action.SKIP, partitions=1, source_id=source_id)
        (judged,) = await Skips(SourceOfOneRecord(), target, Selection(["t"])).judged([plan])
        assert (judged.action, judged.is_harmless) == (Action.SKIP, is_harmless)

    run(scenario)
