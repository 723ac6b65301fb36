"""Real nodes that lose all their disks, a real S3 server, and the commands."""

import json
import os
import shutil
import time
from contextlib import suppress

import confluent_kafka
import pytest
from logd_client import Consumer, Producer, TopicPartition

from logd.cli.exits import ExitCode
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support import s3
from tests.support.nodes import RealNode
from tests.support.quorum import PATIENCE_S, RealCluster, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.long]

DAY_MS = 86_400_000
DAYS = 120


def write_days(bootstrap, first_ms):
    """One transaction a day, of which every third is aborted. Returns (partition, offset, ...)."""
    written = []
    with Producer(bootstrap, transactional_id="shop") as producer:
        for day in range(DAYS):
            at_ms, is_kept = first_ms + day * DAY_MS, bool(day % 3)
            with suppress(InterruptedError), producer.transaction():
                for number in (0, 1):
                    value = b"%d %s" % (day, os.urandom(100_000).hex().encode())
                    sent = producer.send_and_wait(
                        "orders", value, partition=number, timestamp=at_ms
                    )
                    written.append((number, sent.offset, at_ms, value, is_kept))
                if not is_kept:
                    raise InterruptedError
    return sorted(written)


def read(bootstrap, isolation):
    options = {"auto_offset_reset": "earliest", "isolation_level": isolation}
    with Consumer("orders", bootstrap_servers=bootstrap, **options) as consumer:
        found = list(consumer.read_to_end())
    return sorted((each.partition, each.offset, each.timestamp_ms, each.value) for each in found)


def read_with_librdkafka(address, count):
    consumer = confluent_kafka.Consumer({"bootstrap.servers": address, "group.id": "g"})
    consumer.assign([confluent_kafka.TopicPartition("orders", number, 0) for number in (0, 1)])
    found = consumer.consume(count, PATIENCE_S)
    consumer.close()
    return sorted((it.partition(), it.offset(), it.timestamp()[1], it.value()) for it in found)


@pytest.mark.timeout(400)
def test_the_bucket_alone_brings_back_the_history_of_three_lost_nodes(tmp_path):
    (folder := tmp_path / "minio").mkdir()
    with s3.minio(folder) as server:
        settings = server.env | {
            "LOGD__TIER__LOCATION": server.url("tier"),
            "LOGD__RETENTION__CHECK__INTERVAL__MS": "200ms",
        }
        (tmp_path / "old").mkdir()
        with RealCluster(tmp_path / "old", settings=settings) as old, old.admin() as admin:
            config = {"remote.storage.enable": "true", "retention.ms": "365d"}
            admin.create_topic("orders", partitions=2, config=config)
            written = write_days(old.bootstrap, round(time.time() * 1000) - DAYS * DAY_MS + 600_000)
            admin.alter_topic_config("orders", {"local.retention.bytes": "0"})

            def is_uploaded():
                partitions = admin.describe_topic("orders").partitions
                return all(each.tier.end_offset == 2 * DAYS for each in partitions)

            wait_for("all is uploaded", is_uploaded)
            cluster_id = admin.describe_cluster().cluster_id
            for node in old.nodes.values():
                node.kill()
        shutil.rmtree(tmp_path / "old")

        with RealNode(tmp_path / "new", settings=settings).with_kafka() as new:
            shell = Shell(clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": new.address})
            [listed] = json.loads(shell.out("tier", "list", "-F", "json"))
            assert (listed["name"], listed["cluster_id"]) == ("orders", cluster_id)
            assert [each["end_offset"] for each in listed["partitions"]] == [2 * DAYS] * 2
            refused = shell.run("tier", "attach", "orders")
            assert refused.returncode == ExitCode.USAGE and b"may still run" in refused.stderr
            done = shell.run("tier", "attach", "orders", "-y")
            assert done.returncode == 0 and b"from offset 240 of partition 0" in done.stderr

            assert read(new.address, "read_uncommitted") == [each[:4] for each in written]
            kept = [each[:4] for each in written if each[4]]
            assert read(new.address, "read_committed") == kept
            assert read_with_librdkafka(new.kafka, len(kept)) == kept
            with Consumer(bootstrap_servers=new.address) as consumer:
                for number, offset, at_ms, *_ in written:
                    place = TopicPartition("orders", number)
                    assert consumer.offsets_for_times({place: at_ms})[place].offset == offset
            lines = shell.out("consume", "orders", "-p", "0", "-o", "@-3d", "-e").splitlines()
            assert [line.split()[0] for line in lines] == [b"118", b"119"]
            with Producer(new.address) as producer:
                assert producer.send_and_wait("orders", b"new", partition=1).offset == 2 * DAYS
            assert shell.run("cluster", "health").returncode == 0
