"""What stops writes shows in the cluster's health, in readiness and in the node's log."""

from __future__ import annotations

import asyncio
import errno
import json
import signal
import sys

import pytest
from logd_client import LogdError, aio

from logd.app.announcements import _too_few_in_sync
from logd.observe.readiness import find_disk_reasons
from logd.testing import run
from tests.support.logins import node_at
from tests.support.loops import until
from tests.support.nodes import environment


async def health(*words):
    command = (sys.executable, "-m", "logd", "cluster", "health", "-F", "json", *words)
    child = await asyncio.create_subprocess_exec(*command, stdout=-1, env=environment())
    out, _ = await child.communicate()
    return child.returncode, {each["name"]: each["message"] for each in json.loads(out)["problems"]}


async def test_a_full_disk_is_unhealthy_and_logged(tmp_path, caplog):
    async with node_at(tmp_path, {"disk.free_bytes_min": str(2**60 + 1)}, enforced=False) as node:
        address = node.config.listeners.advertised
        (code, problems), local = await asyncio.gather(
            health("-b", address), health("--local", str(tmp_path))
        )
        assert code == local[0] == 10
        assert problems["disk_full"].startswith("node 1: the disk is nearly full")
        assert list(local[1]) == ["disk_full"]
        async with aio.Admin(address) as admin:
            assert dict((await admin.describe_quorum()).problems).keys() == {"disk_full"}
        await until(lambda: "disk_full: the disk is nearly full" in caplog.text)


async def complaint(address, *words):
    """What a command says whose --timeout ends after a refusal."""
    command = (sys.executable, "-m", "logd", "-b", address, "--timeout", "1h", "-vv", *words)
    child = await asyncio.create_subprocess_exec(*command, stdin=-1, stderr=-1, env=environment())
    child.stdin.write(b"tea\n")
    child.stdin.close()
    await child.stderr.readuntil(b"the node refuses records")
    child.send_signal(signal.SIGALRM)
    _, said = await child.communicate()
    return child.returncode, said.decode().partition("logd: not done within")[2]


async def test_a_command_that_runs_out_of_time_names_the_full_queue(tmp_path):
    async with node_at(tmp_path, {}, enforced=False) as node:
        address = node.config.listeners.advertised
        async with aio.Admin(address) as admin:
            await admin.create_topic("q", config={"queue": "true", "queue.max_length": "1"})
        async with aio.App(address) as app:
            await app.queue("q").add("task", {})
        code, said = await complaint(address, "queue", "add", "q", "task")
    assert code == 124
    assert "the queue has room for 0" in said.splitlines()[0]


async def test_commands_that_run_out_of_time_name_the_full_disk(tmp_path):
    async with node_at(tmp_path, {"disk.free_bytes_min": str(2**60 + 1)}, enforced=False) as node:
        address = node.config.listeners.advertised
        async with aio.Admin(address) as admin:
            await admin.create_topic("t")
            await admin.create_topic("q", config={"queue": "true"})
        for code, said in await asyncio.gather(
            complaint(address, "produce", "t"), complaint(address, "queue", "add", "q", "task")
        ):
            assert code == 124
            assert "the disk is nearly full" in said.splitlines()[0]


def disk_problems(cluster):
    facts = cluster.process.node.disk_facts(cluster.files.free_bytes())
    return [each.message for each in find_disk_reasons(facts)]


async def refusal_of(cluster, size):
    async with cluster.producer(delivery_timeout_ms=3_000, request_timeout_ms=1_000) as producer:
        with pytest.raises(LogdError) as caught:
            await producer.send_and_wait("t", bytes(size))
    return str(caught.value)


def test_a_disk_just_above_its_minimum_is_full_once_a_batch_does_not_fit():
    async def scenario(cluster):
        await cluster.create_topic("t")
        cluster.files.capacity = 2**40
        cluster.files.capacity -= cluster.files.free_bytes() - 10_100_000
        assert disk_problems(cluster) == []
        assert "the disk is nearly full" in await refusal_of(cluster, 500_000)
        await asyncio.sleep(3_600)
        assert "writing is refused" in disk_problems(cluster)[0]
        cluster.files.capacity += 1_000_000
        assert disk_problems(cluster) == []

    run(scenario, config={"disk.free_bytes_min": "10000000"})


def test_a_quota_is_a_full_disk_while_it_refuses_writes():
    def over_quota(operation, path):
        if "write" in operation and path.startswith("partitions/"):
            raise OSError(errno.EDQUOT, "Disk quota exceeded")

    async def scenario(cluster):
        await cluster.create_topic("t")
        cluster.process.on_file_operation = over_quota
        assert "no space" in await refusal_of(cluster, 500_000)
        assert "check quotas" in disk_problems(cluster)[0]
        cluster.process.on_file_operation = None
        await asyncio.sleep(11)
        assert disk_problems(cluster) == []

    run(scenario)


def test_the_leader_names_partitions_with_too_few_replicas_in_sync():
    async def scenario(cluster):
        await cluster.create_topic("t", partitions=3, config={"min.insync.replicas": "3"})
        await cluster.create_topic("tolerant", partitions=3)
        assert _too_few_in_sync(cluster.process.node.broker.image, 1) == []
        await cluster.stop(3)
        await asyncio.sleep(5)
        image = cluster.process.node.broker.image
        said = sorted(_too_few_in_sync(image, node)[0].message[:28] for node in (1, 2))
        assert said == ["this node leads 1 partition ", "this node leads 2 partitions"]

    run(scenario, nodes=3)
