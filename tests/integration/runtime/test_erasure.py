"""What a trim has deleted leaves the disks, and what it has kept stays as it was."""

import asyncio
from contextlib import suppress

import pytest

from logd.storage.files import join, read_all
from logd.testing import run
from tests.support.samples import long_case

SECRET = b"the-secret"
#: The defaults of retention.check.interval.ms and file.delete.delay.ms, and two looks for files.
STATED_S = 300 + 60 + 15


def paths_with_the_secret(files, directory=""):
    for entry in files.list_dir(directory):
        path = join(directory, entry.name)
        if entry.is_dir:
            yield from paths_with_the_secret(files, path)
        elif SECRET in read_all(files, path):
            yield path


def holders(cluster):
    return {
        node for node, each in cluster.processes.items() if any(paths_with_the_secret(each.files))
    }


async def values(cluster):
    consumer = cluster.consumer("t", auto_offset_reset="earliest")
    return [each.value async for each in consumer.read_to_end()]


@pytest.mark.parametrize("config", [{}, long_case({"cleanup.policy": "compact"})])
def test_a_trim_inside_a_batch_of_the_active_segment_reaches_every_disk(config):
    async def scenario(cluster):
        admin, producer = cluster.admin(), cluster.producer()
        await admin.create_topic("t", partitions=1, config=config)
        await producer.send_and_wait("t", SECRET, key=b"0")
        for key, value in ((SECRET, b"v"), (b"2", SECRET), (b"3", b"kept")):
            await producer.send("t", value, key=key)
        await producer.flush()
        await asyncio.sleep(1)
        assert holders(cluster) == {1, 2, 3}
        await admin.delete_records("t", {0: 3})
        await cluster.crash(3)
        await cluster.restart(3)
        await asyncio.sleep(STATED_S)
        assert holders(cluster) == set()
        await producer.send_and_wait("t", b"later", key=b"4")
        for node in (1, 2, 3):
            await cluster.crash(node)
            await cluster.restart(node)
        assert await values(cluster) == [b"kept", b"later"]

    run(scenario, nodes=3)


def test_transactions_across_the_start_keep_their_outcome_and_a_log_is_rewritten_once(caplog):
    caplog.set_level("INFO", "logd.cleaner")

    async def scenario(cluster):
        admin, producer = cluster.admin(), cluster.producer(transactional_id="x")
        await admin.create_topic("t", partitions=1)
        for sent, commits in (([SECRET], True), ([SECRET, b"aborted"], False), ([b"kept"], True)):
            with suppress(InterruptedError):
                async with producer.transaction():
                    for value in sent:
                        await producer.send_and_wait("t", value)
                    if not commits:
                        raise InterruptedError
        await admin.delete_records("t", {0: 3})
        for _ in range(2):
            await asyncio.sleep(STATED_S)
            assert (holders(cluster), await values(cluster)) == (set(), [b"kept"])
            await cluster.crash(1)
            await cluster.restart(1)

    run(scenario)
    assert caplog.text.count("are erased") == 1
