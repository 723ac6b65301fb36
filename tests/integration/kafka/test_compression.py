"""`compression.type` on Kafka's port."""

from logd_wire import Compression, iter_headers

from logd.kafka.errors import Code
from tests.integration.kafka.test_admin import DELETE, SET, TOPIC, alter, described, edit, listed
from tests.support.kafka import batch, fetching, producing


async def fetched(client, version):
    response = await client.call("Fetch", version, **fetching("t", 0))
    [answer] = response["responses"][0]["partitions"]
    return answer["error_code"] or [it.compression for _, it in iter_headers(answer["records"])]


async def test_a_connection_follows_the_setting_and_returns_to_the_compiled_path(kafka):
    client, admin = await kafka.connect(), await kafka.connect()
    gathering, taken = kafka.node.services.records.gathering, []
    for operation in (DELETE, SET, DELETE):
        assert await edit(admin, operation, "compression.type", "lz4") == Code.NONE
        for _ in range(4):
            await client.call("Produce", 9, **producing("t", batch(b"v")))
        taken.append(gathering and gathering.hub.batches)
    plain = [Compression.NONE] * 4
    assert await fetched(admin, 4) == plain + [Compression.LZ4] * 4 + plain
    assert gathering is None or 0 < taken[0] == taken[1] < taken[2]


async def test_an_old_fetch_version_is_refused_zstd(kafka):
    client = await kafka.connect()
    await edit(client, SET, "compression.type", "zstd")
    await client.call("Produce", 3, **producing("t", batch(b"v")))
    for _ in range(2):
        assert await fetched(client, 9) == Code.UNSUPPORTED_COMPRESSION_TYPE
    assert await fetched(client, 10) == [Compression.ZSTD]


async def test_repeating_a_codec_to_change_another_setting_does_not_enforce_it(kafka):
    client, codec = await kafka.connect(), {"compression.type": "lz4"}
    for others, expected in (
        ({"compression.enforced": "false"}, "false"),
        ({"retention.ms": "5000"}, "false"),
        ({}, "false"),
        ({"min.insync.replicas": "1"}, "false"),
        ({}, "false"),
        ({"retention.ms": "5000"}, "false"),
        ({"retention.ms": "5000"}, "true"),
        ({"retention.ms": "6000"}, "true"),
    ):
        assert await alter(client, "AlterConfigs", listed(codec | others)) == Code.NONE
        found = await described(client, TOPIC, "t")
        assert found["compression.type"][:2] == ("lz4", 1)
        assert found["compression.enforced"] == (expected, 5, 1, True)
