"""A bucket whose answers are late, wrong or refused causes no false loss and no silence."""

import asyncio

import pytest
from logd_wire.errors import InvalidConfigError, LogdError

from logd.metadata.tier_records import TierMoved
from logd.runtime.tier import uploader
from tests.integration.backup.rig import image_of, partition_of, write
from tests.integration.tier.rig import (
    DELAY_S,
    TIERED,
    VALUES,
    fill,
    is_records,
    local_start,
    objects,
    offsets_of,
    reported,
    tiered,
    until,
    values,
)

pytestmark = pytest.mark.usefixtures("small_objects")


def hide(bucket, is_hidden):
    """Leave keys out of the listings. `del bucket.pages` ends that."""
    pages = bucket.pages

    async def shown(folder):
        async for page in pages(folder):
            if rest := [each for each in page if not is_hidden(each[0])]:
                yield rest

    bucket.pages = shown


def refuse(bucket, method, is_refused):
    """Refuse requests by their first argument, as the real bucket does for a missing permission."""
    request = getattr(bucket, method)

    async def refusing(first, *rest):
        if is_refused(first):
            raise InvalidConfigError("access is denied")
        return await request(first, *rest)

    setattr(bucket, method, refusing)


def gauges(cluster):
    return cluster.process.node.gauges().tier


@pytest.mark.parametrize("fault", ["late listing", "no listing", "late object", "flipped bit"])
def test_a_passing_fault_is_a_wait_and_no_loss(fault, caplog):
    async def scenario(cluster):
        await fill(cluster)
        bucket, key = cluster.bucket, objects(cluster)[1]
        content = bucket.objects[key]
        if "listing" in fault:
            hide(bucket, lambda listed: fault == "no listing" or listed == key)
            await cluster.restart()
        elif fault == "late object":
            del bucket.objects[key]
        else:
            bucket.objects[key] = b"?" + content[1:]
        reading = asyncio.ensure_future(values(cluster, request_timeout_ms=600_000))
        await asyncio.sleep({"no listing": 60, "flipped bit": 2}.get(fault, 12))
        assert not reading.done()
        if fault == "no listing":
            assert "lists no objects" in (await reported(cluster))["tier_unreachable"]
        vars(bucket).pop("pages", None)
        bucket.objects[key] = content
        assert await reading == VALUES
        await until(lambda: not gauges(cluster).is_blocked)
        assert await reported(cluster) == {}

    tiered(scenario)
    assert "lost" not in caplog.text


def test_a_pointer_that_was_set_back_waits_for_a_late_listing():
    async def scenario(cluster):
        await fill(cluster)
        partition, broker = partition_of(cluster, "t"), cluster.process.node.broker
        old = partition.tier.pointer
        await write(cluster, "t", VALUES)
        await until(lambda: local_start(cluster) > 180)
        await asyncio.sleep(3)
        hide(cluster.bucket, lambda key: is_records(key) and offsets_of(key).stop > 150)
        await broker._metadata._propose([TierMoved(*partition.id, old)], 1_000)
        await asyncio.sleep(8)
        assert partition.tier.pointer.end_offset == old.end_offset
        del cluster.bucket.pages
        assert await values(cluster) == VALUES * 2

    tiered(scenario)


@pytest.mark.parametrize("is_deleted", [False, True])
def test_an_empty_listing_leaves_no_objects_behind(is_deleted):
    async def scenario(cluster):
        await fill(cluster)
        hide(cluster.bucket, lambda _: True)
        if is_deleted:
            await cluster.admin().delete_topic("t")
        else:
            await cluster.admin().delete_records("t", {0: 100})
        await asyncio.sleep(6 * DELAY_S)
        del cluster.bucket.pages
        await until(lambda: not objects(cluster))

    tiered(scenario)


def test_a_deleted_topic_is_listed_and_deleted_page_by_page():
    async def scenario(cluster):
        await fill(cluster)
        bucket, count = cluster.bucket, len(objects(cluster))
        bucket.page_size = 2
        await cluster.restart()
        assert await values(cluster) == VALUES
        await cluster.admin().delete_topic("t")
        bucket.requests.clear()
        await until(lambda: not image_of(cluster).tier.is_used)
        kinds = [kind for kind, _ in bucket.requests if kind in ("list", "delete")]
        assert (
            count > 4 and kinds[:7] == ["delete", "list"] * 3 + ["delete"] and not objects(cluster)
        )

    tiered(scenario)


def test_a_refused_object_is_named_and_its_readers_wait(caplog):
    async def scenario(cluster):
        await fill(cluster)
        key, admin = objects(cluster)[1], cluster.admin()
        refuse(cluster.bucket, "read", key.__eq__)
        reading = asyncio.ensure_future(values(cluster, request_timeout_ms=600_000))
        found = await admin.verify_tier("t", 0, offsets_of(key).start)
        assert found.offsets == offsets_of(key)
        await asyncio.sleep(40)
        for words in (*found.damage, (await reported(cluster))["tier_damaged"], caplog.text):
            assert f"{key} is refused: access is denied" in words and "lost" not in words
        assert found.damage and not reading.done()
        assert key in [vars(each).get("object") for each in caplog.records]
        del cluster.bucket.read
        assert await reading == VALUES and await reported(cluster) == {}

    tiered(scenario)


def test_a_failed_renewal_is_reported_and_stops_only_the_deletions():
    async def scenario(cluster):
        async def never(*_):
            return False

        await fill(cluster)
        cluster.bucket.swap, first = never, objects(cluster)[0]
        await cluster.restart()
        await write(cluster, "t", VALUES)
        await until(lambda: local_start(cluster) > 180)
        await cluster.admin().delete_records("t", {0: 50})
        await asyncio.sleep(4 * DELAY_S)
        assert "If-Match" in (await reported(cluster))["tier_unreachable"]
        assert gauges(cluster).is_blocked and first in objects(cluster)
        del cluster.bucket.swap
        await until(lambda: first not in objects(cluster))
        assert await reported(cluster) == {}

    tiered(scenario)


@pytest.mark.parametrize("words", ["ignores conditional", "obey If-Match", "access is denied"])
def test_a_wrong_set_up_is_reported_before_the_first_upload(words):
    async def scenario(cluster):
        bucket = cluster.bucket

        async def swap(key, data, tag):
            if is_taken := words == "ignores conditional" or key not in bucket.objects:
                bucket.objects[key] = data
            return is_taken

        if words == "access is denied":
            refuse(bucket, "delete", lambda _: True)
        else:
            bucket.swap = swap
        await cluster.create_topic("t", config=TIERED)
        await asyncio.sleep(200)
        assert words in (await reported(cluster))["tier_unreachable"]

    tiered(scenario)


def test_verify_tries_the_permission_to_delete():
    async def scenario(cluster):
        await fill(cluster)
        refuse(cluster.bucket, "delete", lambda _: True)
        with pytest.raises(InvalidConfigError, match="access is denied"):
            await cluster.admin().verify_tier("t", 0)

    tiered(scenario)


def test_a_refused_deletion_keeps_the_alert_on_between_its_tries():
    async def scenario(cluster):
        await fill(cluster)
        refuse(cluster.bucket, "delete", lambda keys: keys[0] == objects(cluster)[0])
        await cluster.admin().delete_records("t", {0: 50})
        await asyncio.sleep(4 * 150)
        for _ in range(16):
            await asyncio.sleep(10)
            assert gauges(cluster).is_blocked

    tiered(scenario, config={"retention.check.interval.ms": "150s"})


def test_an_upload_that_fails_on_the_node_is_reported(monkeypatch):
    def unreadable(*_, **__):
        raise LogdError("a segment cannot be read")

    async def scenario(cluster):
        await cluster.create_topic("t", config=TIERED)
        with monkeypatch.context() as patched:
            patched.setattr(uploader, "build_object", unreadable)
            await write(cluster, "t", VALUES)
            await until(lambda: gauges(cluster).is_blocked)
            assert "t-0: a segment cannot be read" in (await reported(cluster))["tier_unreachable"]
        await until(lambda: local_start(cluster) > 80)
        assert await reported(cluster) == {}

    tiered(scenario)
