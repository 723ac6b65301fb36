"""A share group stores what it gives up in its dead-letter topic."""

from __future__ import annotations

import asyncio

import pytest
from logd_wire.errors import AuthError, InvalidConfigError

from logd.cli.views import group_view
from logd.node.caller import Caller
from logd.reports.dead_letters import dead_letter_of
from logd.testing import run
from tests.integration.backup.rig import stored
from tests.integration.shares.rig import begin, gauges, position, write
from tests.integration.shares.test_failovers import apart, lead
from tests.support.loops import until
from tests.support.rights import ANN, secure, services_of
from tests.support.shares import ACCEPT, GROUP, REJECT, RELEASE, Member, configure

TARGET = {"errors.deadletterqueue.group.enable": "true"}
NAMED = {"errors_deadletterqueue_topic_name": "dlq.t"}
COPIED = {**NAMED, "errors_deadletterqueue_copy_record_enable": "true"}


def letters(cluster):
    return stored(cluster, "dlq.t")[2]


def headers(offset, deliveries, message):
    fields = {"topic": "t", "partition": 0, "offset": offset, "group": GROUP}
    fields |= {"delivery.count": deliveries, "message": message}
    return [(f"__dlq.errors.{name}", str(value).encode()) for name, value in fields.items()]


@pytest.mark.parametrize("copies", [False, True])
def test_rejected_and_exhausted_records_get_dead_letters_at_another_node(copies):
    async def scenario(cluster):
        a = await apart(cluster, records=0, share_delivery_count_limit=2)
        await cluster.create_topic("dlq.t", config=TARGET)
        await configure(cluster, **COPIED if copies else NAMED)
        await lead(cluster, 3, "dlq.t")
        await write(cluster, 3, key=b"k", headers={"own": "1"})
        good, rejected, failing = await a.fetch()
        [failing] = await a.fetch(verdicts=[(good, ACCEPT), (rejected, REJECT), (failing, RELEASE)])
        await a.say(RELEASE, failing)
        await until(lambda: gauges(cluster).dead_letters[GROUP] == 2)
        own = [("own", b"1")] * copies
        assert [(it.key, it.value, list(it.headers)) for it in letters(cluster)] == [
            (*((b"k", value) if copies else (None, None)), own + theirs)
            for value, theirs in (
                (b"1", headers(1, 1, "Offset rejected by client.")),
                (b"2", headers(2, 2, "Offset delivery count exceeded the threshold.")),
            )
        ]
        assert await position(cluster) == (3, 0)
        assert not any(gauges(cluster).archived.values())
        async with cluster.consumer("dlq.t", auto_offset_reset="earliest") as consumer:
            letter = dead_letter_of(await consumer.getone())
        assert letter == ("t", 0, "Offset rejected by client.", copies)

    run(scenario, nodes=3)


def test_a_record_is_not_archived_before_its_topic_takes_it_whatever_crashes(caplog):
    async def scenario(cluster):
        a = await begin(cluster, 1_200, **COPIED)
        await cluster.create_topic("dlq.t")
        assert not await a.say(REJECT, *await a.fetch(1_200))
        await asyncio.sleep(10)
        assert (gauges(cluster).waiting[GROUP], letters(cluster)) == (1_200, [])
        assert "set errors.deadletterqueue.group.enable=true on it" in caplog.text
        await cluster.crash()
        await cluster.restart()
        group = await cluster.admin().describe_group(GROUP)
        document = group_view.group_document(group, [])
        assert document["dead_letters_waiting"] == 1_200
        assert ["dead letters waiting", 1_200] in group_view._summary(group, document)
        assert await (await Member(cluster).join()).fetch() == []
        assert await position(cluster) == (0, 1_200)
        await cluster.admin().alter_topic_config("dlq.t", TARGET)
        await asyncio.sleep(2)
        assert [int(it.value) for it in letters(cluster)] == list(range(1_200))
        assert await position(cluster) == (1_200, 0)
        assert (await cluster.admin().describe_group(GROUP)).dead_letters_waiting == 0

    run(scenario)


def test_a_record_that_is_too_large_or_gone_is_named_and_holds_nothing_back(caplog):
    async def scenario(cluster):
        await cluster.create_topic("dlq.t", config=TARGET | {"max.message.bytes": "2000"})
        a = await begin(cluster, 1, **COPIED)
        async with cluster.producer() as producer:
            for size in (1_000, 3_000, 1_000):
                await producer.send_and_wait("t", bytes(size))
        held = await a.fetch()
        await cluster.admin().delete_records("t", {0: 1})
        await a.say(REJECT, *held)
        await asyncio.sleep(1)
        assert [it.value and len(it.value) for it in letters(cluster)] == [None, 1_000, None, 1_000]
        assert "without their records of" in caplog.text

    run(scenario)


def test_a_group_that_reads_its_own_dead_letters_does_not_store_them_again(caplog):
    async def scenario(cluster):
        await cluster.create_topic("dlq.t", config=TARGET)
        await begin(cluster, 0, **COPIED)
        await write(cluster, 1, "dlq.t")
        a = await Member(cluster, topic="dlq.t").join()
        assert await a.fetch(verdicts=[(it, REJECT) for it in await a.fetch()]) == []
        assert len(letters(cluster)) == 1
        assert "offset 0 of dlq.t-0 without a dead letter" in caplog.text

    run(scenario)


@pytest.mark.parametrize("node", [1, 3])
def test_a_compacted_topic_holds_letters_without_keys_back_and_the_log_has_the_remedy(caplog, node):
    async def scenario(cluster):
        a = await apart(cluster, records=0)
        await cluster.create_topic("dlq.t", config=TARGET | {"cleanup.policy": "compact"})
        await configure(cluster, **NAMED)
        await lead(cluster, node, "dlq.t")
        await write(cluster, 1, key=b"k")
        await a.say(REJECT, *await a.fetch())
        await until(lambda: "use a topic that is not compacted" in caplog.text)
        assert "give every record a key" not in caplog.text
        await configure(cluster, **COPIED)
        await until(lambda: gauges(cluster).dead_letters[GROUP] == 1)

    run(scenario, nodes=3)


def test_a_late_acknowledgement_fails_until_the_group_has_passed_its_record():
    async def scenario(cluster):
        await cluster.create_topic("dlq.t", config=TARGET)
        limits = {"share_delivery_count_limit": 2, "share_record_lock_duration_ms": 1_000}
        a = await begin(cluster, 1, **NAMED, **limits)
        [held] = await a.fetch()
        await asyncio.sleep(2)
        assert await a.say(ACCEPT, held)
        assert await a.fetch()
        await until(lambda: gauges(cluster).dead_letters[GROUP] == 1)
        assert not await a.say(ACCEPT, held)
        assert len(letters(cluster)) == 1

    run(scenario)


def test_clearing_the_topic_s_name_discards_the_letters_that_wait():
    async def scenario(cluster):
        a = await begin(cluster, 2, **NAMED)
        await a.say(REJECT, *await a.fetch())
        assert await position(cluster) == (0, 2)
        await configure(cluster, errors_deadletterqueue_topic_name="")
        await until(lambda: gauges(cluster).archived[GROUP, "rejected"] == 2)
        assert await position(cluster) == (2, 0)

    run(scenario)


def test_a_deleted_group_keeps_its_settings():
    async def scenario(cluster):
        await (await begin(cluster, 0, **NAMED)).leave()
        await cluster.admin().delete_group(GROUP)
        await cluster.create_topic("dlq.t", config=TARGET)
        await write(cluster, 1)
        a = await Member(cluster).join()
        await a.say(REJECT, *await a.fetch())
        await until(lambda: gauges(cluster).dead_letters[GROUP] == 1)

    run(scenario)


def test_only_a_user_who_may_write_a_topic_sends_dead_letters_there():
    async def change(cluster, caller: Caller, **settings):
        config = {name.replace("_", "."): value for name, value in settings.items()}
        await services_of(cluster).groups.configure(caller, GROUP, config, ())

    async def scenario(cluster):
        await secure(cluster, f"ALTER_CONFIGS group {GROUP}")
        with pytest.raises(AuthError, match="WRITE"):
            await change(cluster, ANN, **NAMED)
        await configure(cluster, **NAMED)
        await change(cluster, ANN, share_delivery_count_limit="3")
        with pytest.raises(AuthError, match="WRITE"):
            await change(cluster, ANN, **COPIED)
        await secure(cluster, f"ALTER_CONFIGS group {GROUP}", "WRITE topic dlq.t")
        await change(cluster, ANN, **COPIED)
        for name in ("orders", "__consumer_offsets", "dlq./"):
            with pytest.raises(InvalidConfigError, match=r"deadletterqueue\.topic\.name"):
                await configure(cluster, errors_deadletterqueue_topic_name=name)

    run(scenario)
