"""A restored cluster shows what was committed, each transaction whole, and has none open."""

from __future__ import annotations

import asyncio

import pytest
from logd_client import LogdError, TopicPartition
from logd_wire.control import encode_marker
from logd_wire.errors import InvalidRecordError

from logd.backups import creating
from logd.model.names import TRANSACTION_TOPIC
from logd.testing import run
from tests.integration.backup.rig import (
    Interrupted,
    at_call,
    image_of,
    new_cluster,
    partition_of,
    stored,
    write,
)

pytestmark = pytest.mark.usefixtures("small_steps")


class GivenUp(Exception):
    pass


async def commit(producer, value, partitions=(0,)):
    async with producer.transaction():
        for partition in partitions:
            await producer.send("t", value, partition=partition)


async def abort(producer, value):
    with pytest.raises(GivenUp):
        async with producer.transaction():
            await producer.send_and_wait("t", value, partition=0)
            raise GivenUp


def values(cluster, name="t", partition=0):
    return [each.value for each in stored(cluster, name, partition)[2]]


def notes_an_end(request):
    return getattr(request, "bytes_max", None) == 0


def test_only_committed_records_are_restored_and_nothing_stays_open(backups):
    async def scenario(old):
        await old.create_topic("t")
        first, second = (old.producer(transactional_id=name) for name in ("first", "second"))
        await commit(first, b"committed")
        await abort(first, b"aborted")
        async with second.transaction():
            await second.send_and_wait("t", b"open")
            await write(old, "t", [b"plain"])
            await commit(first, b"behind")
            await backups.create(old)
        expected = [each for each in stored(old, "t")[2] if each.value not in (b"aborted", b"open")]
        async with backups.restored(3) as new:
            assert TRANSACTION_TOPIC not in image_of(new).topic_ids
            assert stored(new, "t") == (0, 8, expected)
            await commit(new.producer(transactional_id="second"), b"new")
            consumer = new.consumer("t", auto_offset_reset="earliest")
            async with asyncio.timeout(30):
                read = [(await consumer.getone()).value for _ in range(4)]
            assert read == [b"committed", b"plain", b"behind", b"new"]
        assert (await backups.create(old)).copied_bytes == 100, "the marker that was missing"
        async with backups.restored() as new:
            assert values(new) == [b"committed", b"open", b"plain", b"behind"]

    run(scenario)


def test_a_restore_resumes_inside_of_an_aborted_transaction(backups):
    async def scenario(old):
        await old.create_topic("t")
        producer = old.producer(transactional_id="id")
        with pytest.raises(GivenUp):
            async with producer.transaction():
                for _ in range(30):
                    await producer.send_and_wait("t", b"aborted")
                raise GivenUp
        await commit(producer, b"committed")
        await backups.create(old)
        async with new_cluster() as new:
            with pytest.raises(Interrupted):
                await backups.restore(new, at_call(3, matches=lambda r: getattr(r, "batches", b"")))
            assert 0 < stored(new, "t")[1] < 30
            await backups.restore(new)
            assert values(new) == [b"committed"]

    run(scenario)


@pytest.mark.parametrize("call", [1, 2, 3, 4])
def test_a_commit_between_the_ends_of_two_partitions_is_whole_or_absent(backups, monkeypatch, call):
    """The ends are noted one after the other, twice, and a commit comes before one of them."""
    monkeypatch.setattr(creating, "_ENDS_AT_ONCE", 1)

    async def scenario(old):
        await old.create_topic("t", partitions=2)
        producer = old.producer(transactional_id="id")
        await commit(producer, b"before", (0, 1))

        async def meanwhile():
            await commit(producer, b"meanwhile", (0, 1))
            await asyncio.sleep(1)

        await backups.create(old, at_call(call, meanwhile, notes_an_end))
        async with backups.restored() as new:
            expected = [b"before", b"meanwhile"] if call <= 2 else [b"before"]
            assert values(new, partition=0) == values(new, partition=1) == expected

    run(scenario)


async def bill(cluster, *, is_late):
    """Commit a transaction whose marker for `t` is refused while `is_late()`."""
    coordinator = cluster.process.node.broker.transactions
    write_markers, topic_id = coordinator.write_markers, image_of(cluster).topic_ids["t"]

    async def write_some(node_id, number, serial, markers):
        held = [is_late() and each.partition.topic_id == topic_id for each in markers]
        sent = [each for each, is_held in zip(markers, held, strict=True) if not is_held]
        results = iter(await write_markers(node_id, number, serial, sent))
        return [LogdError("lost", retriable=True) if each else next(results) for each in held]

    coordinator.write_markers = write_some
    producer = cluster.producer(transactional_id="billing-1")
    consumer = cluster.consumer(
        "orders", group_id="billing", auto_offset_reset="earliest", enable_auto_commit=False
    )
    await consumer.getone()
    async with producer.transaction():
        await producer.send("t", b"invoice")
        await producer.send_offsets(consumer)
    await asyncio.sleep(1)
    assert await cluster.admin().group_offsets("billing") == {TopicPartition("orders", 0): 1}
    return producer


async def with_an_order(cluster):
    for name in ("orders", "t"):
        await cluster.create_topic(name)
    await write(cluster, "orders", [b"order"])


def test_offsets_are_never_saved_without_the_records_of_their_transaction(backups):
    async def scenario(old):
        await with_an_order(old)
        time = asyncio.get_running_loop().time
        until = time() + 8
        await bill(old, is_late=lambda: time() < until)
        assert time() < until
        await backups.create(old)
        async with backups.restored() as new:
            assert await new.admin().group_offsets("billing") == {TopicPartition("orders", 0): 1}
            assert values(new) == [b"invoice"]

    run(scenario)


def test_a_commit_is_waited_for_though_its_producer_begins_the_next(backups, monkeypatch):
    monkeypatch.setattr(creating, "_ENDS_AT_ONCE", 1)

    async def scenario(old):
        await with_an_order(old)
        await commit(old.producer(transactional_id="other"), b"before")
        await old.process.node.broker.groups.find("billing")
        time = asyncio.get_running_loop().time

        async def go_on(producer):
            await asyncio.sleep(3)
            await commit(producer, b"next")

        async def before_the_groups_are_saved():
            until = time() + 8
            tasks.create_task(go_on(await bill(old, is_late=lambda: time() < until)))

        async with asyncio.TaskGroup() as tasks:
            await backups.create(old, at_call(1, before_the_groups_are_saved, notes_an_end))
        async with backups.restored() as new:
            assert await new.admin().group_offsets("billing") == {TopicPartition("orders", 0): 1}
            assert values(new)[:2] == [b"before", b"invoice"]

    run(scenario)


def test_a_clusters_first_transaction_is_whole_in_a_backup_that_began_before(backups, monkeypatch):
    monkeypatch.setattr(creating, "_ENDS_AT_ONCE", 1)

    async def scenario(old):
        await old.create_topic("t", partitions=2)

        async def meanwhile():
            await commit(old.producer(transactional_id="id"), b"first", (0, 1))
            await asyncio.sleep(1)

        await backups.create(old, at_call(2, meanwhile, notes_an_end))
        async with backups.restored() as new:
            assert values(new, partition=0) == values(new, partition=1) == [b"first"]

    run(scenario)


def test_a_backup_names_the_commit_that_does_not_complete(backups):
    async def scenario(old):
        await with_an_order(old)
        first, is_late = (await backups.create(old)).backup, True
        await bill(old, is_late=lambda: is_late)
        await write(old, "orders", [b"later"])
        for _ in range(2):
            assert (await backups.create(old)).backup.complete_ms == first.began_ms
            backups.prune(newest=1)
        assert "the commit of 'billing-1' has not reached" in str(backups.notes)
        assert backups.folder.numbers() == [1, 3], "the last complete one stays"
        async with backups.restored() as new:
            assert (values(new, "orders")[-1], values(new)) == (b"later", [])
        is_late = False
        assert not (await backups.create(old)).backup.lacking
        async with backups.restored() as new:
            assert values(new) == [b"invoice"]

    run(scenario)


def test_a_manifest_without_transactions_has_no_field_for_them(backups):
    async def scenario(old):
        await with_an_order(old)
        await backups.create(old)
        for path in backups.path.glob("**/*.json"):
            assert "has_transactions" not in path.read_text()
            assert "late_markers" not in path.read_text()

    run(scenario)


def test_a_node_restores_no_transactional_batch():
    async def scenario(cluster):
        await with_an_order(cluster)
        copies, marker = cluster.process.node.broker.copies, encode_marker(1, 0, True, 0)
        with pytest.raises(InvalidRecordError, match="transaction of another cluster"):
            await copies.write(partition_of(cluster, "t"), marker)

    run(scenario)
