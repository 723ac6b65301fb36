"""Dead letters return by one rule, whichever front end sends them."""

import asyncio
import html
import json
import random
import re
import shlex

import pytest
from logd_client import Acl, TopicPartition
from logd_client.aio import Admin, Consumer, Producer
from logd_wire.commit_metadata import METADATA_BYTES_MAX

from logd.reports import redrive
from tests.integration.cli.conftest import Shell, clean_environ
from tests.integration.console.test_exact_answers import agree
from tests.support.console import console_at, text_of
from tests.support.logins import set_mode, set_user
from tests.support.quorum import RealCluster

PREFIXES = "logd-dlq-", "__dlq.errors."


async def give_up(address, *letters, dead="dead", partition=0):
    """Each letter is the topic and the partition in which it failed, and its value."""
    async with Producer(address) as producer:
        for at, (topic, number, value) in enumerate(letters):
            cause = {f"{PREFIXES[at % 2]}topic": topic, f"{PREFIXES[at % 2]}partition": str(number)}
            own = {"own": "1"} if value else {}
            await producer.send(dead, value, headers=own | cause, partition=partition, timestamp=1)


async def stored(address, topic, **login):
    async with Consumer(topic, bootstrap_servers=address, **login) as consumer:
        records = [each async for each in consumer.read_between(None)]
    assert all(it.headers == (("own", b"1"),) and it.timestamp_ms > 1 for it in records)
    return sorted((each.partition, each.value) for each in records)


@pytest.fixture
def logd(tmp_path):
    shell = Shell(clean_environ(tmp_path))

    async def run(line, address=None, stdin=b"", **environ):
        words = shlex.split(line) + (["-b", address] if address else [])
        if words[0] != "produce":
            return await asyncio.to_thread(Shell(shell.environ | environ).run, *words)
        # It handles signals, which only a main thread can.
        (tmp_path / "input").write_bytes(stdin)
        return await asyncio.to_thread(shell.process, *words, "-l", str(tmp_path / "input"))

    return run


async def shop(console):
    for name, partitions in ("orders", 3), ("refunds", 1), ("dead", 1):
        await console.admin.create_topic(name, partitions=partitions, config={"retention.ms": -1})
    await give_up(
        console.address,
        ("orders", 2, b"a"),
        ("refunds", 7, b"b"),
        ("gone", 0, b"c"),
        ("orders", 0, None),
        ("orders", 1, b"d"),
    )


@pytest.mark.parametrize("way", ["button", "shown command", "produce"])
async def test_each_letter_returns_to_its_own_topic_and_partition(console, logd, way, monkeypatch):
    await shop(console)
    question, address = await console.post("/topics/dead/redrive"), console.address
    skipped = "1 dead letter without a copy and 1 dead letter of gone, which does not exist"
    assert "Send 3 dead letters back to orders, refunds?" in text_of(question)
    if way == "button":
        assert f"Skipped {skipped}" in text_of(await agree(console, question))
    elif way == "shown command":
        monkeypatch.setattr(redrive, "RECORDS_MAX", 2)
        [line] = re.findall(r"<code>logd (.*?)</code>", question.text)
        done = await logd(html.unescape(line) + " -F json")
        assert f"Skipped {skipped}" in done.stderr.decode()
        assert json.loads(done.stdout)["sent"] == {"orders": 2, "refunds": 1}
    else:
        lines = (await logd("consume dead -e -J", address)).stdout
        for name, others in ("orders", b"gone, refunds"), ("refunds", b"gone, orders"):
            done = await logd(f"produce {name} -J", address, lines)
            assert done.returncode == 1 and b"dead letters of " + others in done.stderr
    if way != "produce":
        assert b"no dead letters left" in (await logd("topic redrive dead", address)).stderr
        assert "no dead letters left" in text_of(await console.post("/topics/dead/redrive"))
    assert await stored(address, "orders") == [(1, b"d"), (2, b"a")]
    assert await stored(address, "refunds") == [(0, b"b")]
    assert "gone" not in [each.name for each in await console.admin.list_topics()]


async def test_a_letter_that_was_sent_alone_is_not_sent_with_the_others(console, logd):
    await shop(console)
    await console.post("/topics/dead/records/0/4/redrive", confirm="yes")
    assert (await logd("topic redrive dead", console.address)).returncode == 0
    assert await stored(console.address, "orders") == [(1, b"d"), (2, b"a")]


async def test_an_ordinary_topic_gets_no_commit(console, logd):
    await console.admin.create_topic("plain", partitions=1)
    await logd("produce plain", console.address, b"tea\n")
    assert b"no dead letters" in (await logd("topic redrive plain", console.address)).stderr
    assert not await console.admin.group_offsets("redrive")


async def test_the_command_commits_no_letter_that_was_refused(console, logd):
    await shop(console)
    await give_up(console.address, ("refunds", 0, random.Random(1).randbytes(5_000)))
    await console.admin.alter_topic_config("refunds", {"max.message.bytes": 2_000})
    assert (await logd("topic redrive dead", console.address)).returncode == 1
    assert await console.admin.group_offsets("redrive") == {("dead", 0): 0}


async def test_letters_stay_as_they_are_in_a_copy_and_in_their_own_topic(console, logd):
    await shop(console)
    lines = (await logd("consume dead -e -J", console.address)).stdout
    for line in "produce refunds -J --copy-letters", "produce dead -J":
        assert (await logd(line, console.address, lines)).returncode == 0
    copies = (await logd("consume refunds -e -J", console.address)).stdout
    assert copies.replace(b'"refunds"', b'"dead"') == lines.replace(b'"refunds"', b'"dead"')
    assert (await logd("consume dead -e -J", console.address)).stdout.count(b"\n") == 10


def test_the_progress_fits_into_a_commit_and_ignores_other_metadata():
    most = 2**63 - 1_000
    progress = redrive.Progress(0, [most + n for n in range(500)])
    progress.skips = [(2**32 - n, most, most) for n in range(500)]
    assert len(progress.commit[1]) <= METADATA_BYTES_MAX
    for metadata in "mine", "logd-redrive:", "logd-redrive:[1,2]", 'logd-redrive:[["x"],[]]':
        (progress := redrive.Progress(0)).include(3, metadata)
        assert progress.commit == (3, "")


async def test_nothing_is_sent_until_the_user_may_do_all_of_it(console, logd):
    await shop(console)
    await set_user(console.node)
    await set_mode(console.node, "enforced")
    await console.login("ann", "right")
    login = {"LOGD_SASL_USERNAME": "ann", "LOGD_SASL_PASSWORD": "right"}

    async def allow(*rights):
        await set_mode(console.node, "report")
        await console.admin.create_acls([Acl("User:ann", *each.split()) for each in rights])
        await set_mode(console.node, "enforced")

    await allow("DESCRIBE TOPIC *", "READ TOPIC dead", "WRITE TOPIC orders")
    assert "not known whether this letter was sent" in text_of(await console.get("/topics/dead"))
    for lacking in "READ GROUP redrive", "WRITE TOPIC refunds":
        assert (await console.post("/topics/dead/redrive", confirm="yes")).status_code == 403
        done = await logd("topic redrive dead", console.address, **login)
        assert done.returncode == 5 and lacking.split()[-1].encode() in done.stderr
        await allow(lacking)
    assert (await logd("topic redrive dead", console.address, **login)).returncode == 0
    assert "no dead letters left" in text_of(await console.post("/topics/dead/redrive"))
    await set_mode(console.node, "open")
    assert await stored(console.address, "orders") == [(1, b"d"), (2, b"a")]


@pytest.mark.acceptance
async def test_each_letter_is_sent_once_while_a_node_fails_over(tmp_path, logd):
    """The node that is killed coordinates the group, and leads a partition of each topic."""
    with RealCluster(tmp_path) as cluster:
        address, expected = cluster.bootstrap, []
        async with Admin(address) as admin, console_at(address) as console:
            for name in "orders", "dead", "dead2":
                await admin.create_topic(name, partitions=3, config={"retention.ms": -1})
            for dead, number in [(it, n) for it in ("dead", "dead2") for n in range(3)]:
                letters = [("orders", n % 3, f"{dead} {number} {n}".encode()) for n in range(30)]
                await give_up(address, *letters, dead=dead, partition=number)
                expected += [letter[1:] for letter in letters]
            await admin.store_group_commits("redrive", {TopicPartition("dead", 0): (0, "")})
            question = await console.post("/topics/dead/redrive")
            cluster.nodes[(await admin.describe_group("redrive")).coordinator].kill()
            page, done = await asyncio.gather(
                agree(console, question), logd("topic redrive dead2", address)
            )
            assert "Sent 90 dead letters" in text_of(page), text_of(page)
            assert b"Sent 90 dead letters" in done.stderr
            assert list((await admin.group_offsets("redrive")).values()) == [30] * 6
        assert await stored(address, "orders") == sorted(expected)
