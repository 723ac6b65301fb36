"""Share groups work off records that only the tier has, and wait for its bucket."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest

from tests.integration.backup.rig import write
from tests.integration.shares.rig import EARLIEST, gauges, leader_of, position
from tests.integration.shares.test_dead_letters import COPIED, TARGET, letters
from tests.integration.tier.conftest import small_objects  # noqa: F401 - a fixture
from tests.integration.tier.rig import TIERED, VALUES, fill, local_start, tiered, until
from tests.integration.tier.test_reading import fill_with_times
from tests.support.shares import ACCEPT, GROUP, REJECT, Member, configure

pytestmark = pytest.mark.usefixtures("small_objects")


async def member(cluster):
    return await Member(cluster, node=leader_of(cluster)).join()


async def work_off(a, **fields):
    done = []
    while held := await a.fetch(7, **{"max_wait_ms": 5_000} | fields):
        assert not await a.say(ACCEPT, *held)
        done += held
    return done


async def wait_in_vain(a):
    for _ in range(5):
        await a.heartbeat()
        assert not await a.fetch(max_wait_ms=4_000)


@pytest.mark.parametrize("min_bytes", [1, 100_000])
def test_every_record_from_the_start_of_the_tier_comes_once(min_bytes):
    async def scenario(cluster):
        await fill(cluster)
        await cluster.admin().delete_records("t", {0: 7})
        await configure(cluster, **EARLIEST)
        done = await work_off(await member(cluster), min_bytes=min_bytes)
        assert [it[1:] for it in done] == [(at, 1, VALUES[at]) for at in range(7, 100)]
        assert await position(cluster) == (100, 0)

    tiered(scenario, nodes=3)


def test_an_outage_skips_nothing_and_a_trim_only_what_it_removes():
    async def scenario(cluster):
        await fill(cluster)
        await configure(cluster, **EARLIEST)
        a = await member(cluster)
        assert not await a.say(ACCEPT, *await a.fetch(1))
        await cluster.restart()
        cluster.bucket.is_away = True
        a = await member(cluster)
        await wait_in_vain(a)
        assert await position(cluster) == (1, 99)
        assert not any(gauges(cluster).archived.values())
        cluster.bucket.is_away = False
        await a.heartbeat()
        [held] = await a.fetch(1, max_wait_ms=30_000)
        assert held[1:] == (1, 1, VALUES[1]) and not await a.say(ACCEPT, held)
        await a.heartbeat()
        await cluster.admin().delete_records("t", {0: 30})
        assert [it.value for it in await work_off(a)] == VALUES[30:]
        assert gauges(cluster).archived[GROUP, "removed"] == 28

    tiered(scenario)


def test_a_start_by_duration_is_searched_in_the_tier_once_its_bucket_is_back():
    async def scenario(cluster):
        now_ms = cluster.clock.wall_ms()
        await fill_with_times(cluster, [now_ms - 7_200_000] * 20 + [now_ms] * 80)
        await configure(cluster, share_auto_offset_reset="by_duration:PT1H")
        await cluster.restart()
        cluster.bucket.is_away = True
        a = await member(cluster)
        await wait_in_vain(a)
        cluster.bucket.is_away = False
        await a.heartbeat()
        assert await a.offsets(1, max_wait_ms=30_000) == [20]

    tiered(scenario)


def test_a_dead_letter_waits_for_the_bucket_and_has_its_record():
    async def scenario(cluster):
        await fill(cluster)
        await cluster.create_topic("dlq.t")
        await configure(cluster, **EARLIEST | COPIED)
        a = await member(cluster)
        assert not await a.say(REJECT, *await a.fetch(1))
        await cluster.restart()
        cluster.bucket.is_away = True
        await cluster.admin().alter_topic("dlq.t", set_config=TARGET)
        await wait_in_vain(await member(cluster))
        assert (gauges(cluster).waiting[GROUP], letters(cluster)) == (1, [])
        cluster.bucket.is_away = False
        await until(lambda: gauges(cluster).dead_letters[GROUP] == 1)
        assert [it.value for it in letters(cluster)] == VALUES[:1]

    tiered(scenario)


def test_a_committed_group_passes_over_what_was_aborted_in_the_tier():
    async def scenario(cluster):
        await cluster.create_topic("t", config=TIERED | {"local.retention.bytes": "0"})
        producer = cluster.producer(transactional_id="tx")
        with suppress(KeyError):
            async with producer.transaction():
                for value in VALUES[:30]:
                    await producer.send_and_wait("t", value)
                raise KeyError
        await asyncio.sleep(1)
        await write(cluster, "t", VALUES)
        await until(lambda: local_start(cluster) > 100)
        await configure(cluster, **EARLIEST, share_isolation_level="read_committed")
        assert [it.value for it in await work_off(await member(cluster))] == VALUES

    tiered(scenario)
