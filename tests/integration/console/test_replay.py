"""Replays in the console: of a range of times, and of dead letters."""

import random

import pytest
from logd_client import Acl, AuthError, TopicPartition
from logd_client.aio import Consumer, Producer

from logd.reports import redrive
from tests.integration.console.test_exact_answers import agree
from tests.integration.console.test_overview import kinds, showing
from tests.integration.console.test_topic_pages import START_MS, all_pages, downloaded
from tests.support.console import HOSTILE, assert_inert, console_at, text_of
from tests.support.logins import set_mode, set_user


async def fail(console, *values, origin="t"):
    await console.admin.create_topic("t", partitions=2, exist_ok=True)
    await console.admin.create_topic("dead", partitions=1, exist_ok=True)
    cause = {"topic": origin, "partition": "1", "exception": "a.NoTea", "reason": HOSTILE}
    headers = {"own": "1"} | {f"logd-dlq-{name}": text for name, text in cause.items()}
    async with Producer(console.address) as producer:
        for value in values:
            await producer.send("dead", value, key=b"k", headers=headers)


async def sent_back(console):
    async with Consumer("t", bootstrap_servers=console.address) as consumer:
        records = [each async for each in consumer.read_between(None)]
    assert {(it.partition, it.key, *it.headers) for it in records} <= {(1, b"k", ("own", b"1"))}
    return [each.value for each in records]


async def test_pages_searches_and_downloads_have_every_record_of_a_range(console):
    times = random.Random(1).sample(range(60), 60)
    await console.admin.create_topic("t", partitions=2, config={"retention.ms": -1})
    async with Producer(console.address) as producer:
        for n, at in enumerate(times):
            await producer.send("t", b"%d " % n, partition=n % 2, timestamp=START_MS + at)
    wanted = [n for n, at in enumerate(times) if 20 <= at < 40]
    offset = f"@{START_MS + 20}:@{START_MS + 40}"
    pages = await all_pages(console, "/topics/t", 2, offset=offset, limit=6)
    assert sorted(n for page in pages for n in page) == wanted
    (found,) = await all_pages(console, "/topics/t", 2, offset=offset, search="3")
    assert sorted(found) == [n for n in wanted if "3" in str(n)]
    assert sorted(int(each[0]) for each in await downloaded(console, offset=offset)) == wanted


async def test_dead_letters_need_attention_until_they_are_sent_back(console):
    await fail(console, b"1", b"2")
    home = await showing(console, "/", lambda text: "Topic dead has 2 dead letters" in text)
    listing = await console.get("/topics/dead")
    for page in (home, listing):
        assert "NoTea: " in text_of(page)
        assert_inert(page)
    assert "Cause" in text_of(listing) and "Send back all" in text_of(listing)
    await agree(console, await console.post("/topics/dead/redrive"))
    assert await sent_back(console) == [b"1", b"2"]
    assert kinds(await showing(console, "/", lambda text: "Topic dead has" not in text)) == []
    assert "Send back" not in text_of(await console.get("/topics/t"))


async def test_only_what_was_asked_is_sent_and_only_once(console, monkeypatch):
    monkeypatch.setattr(redrive, "RECORDS_MAX", 2)
    await fail(console, b"1", b"2", b"3")
    question = await console.post("/topics/dead/redrive")
    assert "Send 2 dead letters back to t?" in text_of(question)
    assert await sent_back(console) == []
    assert "More records follow" in text_of(await agree(console, question))
    await agree(console, question)
    assert await sent_back(console) == [b"1", b"2"]
    await console.post("/topics/dead/redrive", confirm="yes")
    await agree(console, await console.post("/topics/dead/records/0/0/redrive"))
    assert await sent_back(console) == [b"1", b"2", b"3", b"1"]
    assert (await console.post("/topics/t/records/1/0/redrive")).status_code == 400
    assert (await console.post("/topics/dead/redrive", asked='{"0": "x"}')).status_code == 400


async def test_letters_that_were_not_stored_are_not_committed(console):
    await fail(console, random.Random(1).randbytes(5_000))
    await console.admin.alter_topic_config("t", {"max.message.bytes": 2_000})
    assert (await console.post("/topics/dead/redrive", confirm="yes")).status_code >= 400
    assert await console.admin.group_offsets("redrive") == {("dead", 0): 0}


async def test_causes_searches_and_sending_back_need_their_rights(console):
    await fail(console, b"1")
    await console.admin.create_topic("closed", partitions=1)
    async with Producer(console.address) as producer:
        await producer.send("closed", b"", headers={"logd-dlq-topic": "secret"})
    await set_user(console.node)
    rights = ["DESCRIBE TOPIC *", "READ TOPIC dead", "READ GROUP redrive"]
    await set_mode(console.node, "report")
    await console.admin.create_acls([Acl("User:ann", *each.split()) for each in rights])
    await set_mode(console.node, "enforced")
    await console.login("ann", "right")
    assert "secret" not in (await showing(console, "/", lambda text: "dead has 1" in text)).text
    refused = await console.post("/topics/dead/redrive")
    assert refused.status_code == 403 and "may not WRITE" in text_of(refused)
    login = {"sasl_plain_username": "ann", "sasl_plain_password": "right"}
    async with Consumer(bootstrap_servers=console.address, **login) as consumer:
        with pytest.raises(AuthError, match="READ"):
            await anext(consumer.offsets_between({("closed", 0): range(1)}, 0, 1))


async def test_a_team_sends_back_with_its_own_group_and_shares_the_progress(console):
    await fail(console, b"1", b"2", b"3")
    await console.admin.alter_group_offsets(
        "redrive", {TopicPartition("dead", 0): 1}, dry_run=False
    )
    await set_user(console.node)
    rights = ["ALL TOPIC *", "READ GROUP dead.logd-redrive", "READ GROUP redrive"]
    rules = [Acl("User:ann", *each.split()) for each in rights]
    await set_mode(console.node, "report")
    await console.admin.create_acls(rules)
    await set_mode(console.node, "enforced")
    await console.login("ann", "right")
    sent = await console.post("/topics/dead/redrive", confirm="yes", asked='{"0": 2}')
    assert "Sent 1 dead letter" in text_of(sent)
    await set_mode(console.node, "open")
    await console.admin.delete_acls(rules[2:])
    await set_mode(console.node, "enforced")
    question = await console.post("/topics/dead/redrive")
    assert "-g dead.logd-redrive" in text_of(question)
    assert "Sent 1 dead letter" in text_of(
        await console.post("/topics/dead/redrive", confirm="yes")
    )
    assert "no dead letters left" in text_of(await console.post("/topics/dead/redrive"))


async def test_commands_leave_out_the_default_protocol(console):
    async with console_at(console.address, security_protocol="PLAINTEXT") as visitor:
        page = await visitor.get("/topics")
    assert f"-b {console.address}" in page.text and "security.protocol" not in page.text


async def test_a_share_group_s_dead_letters_are_sent_back_if_they_are_copies(console):
    await fail(console)
    cause = {"topic": "t", "partition": "1", "message": "Offset rejected by client."}
    headers = {f"__dlq.errors.{name}": text for name, text in cause.items()}
    async with Producer(console.address) as producer:
        await producer.send("dead", None, headers=headers)
        await producer.send("dead", b"1", key=b"k", headers={"own": "1"} | headers)
    assert "Offset rejected by client." in text_of(await console.get("/topics/dead"))
    assert (await console.post("/topics/dead/records/0/0/redrive")).status_code == 400
    done = await agree(console, await console.post("/topics/dead/redrive"))
    assert "Skipped 1 dead letter without a copy" in text_of(done)
    assert await sent_back(console) == [b"1"]


async def test_dead_letters_without_a_copy_are_skipped_for_good(console, monkeypatch):
    monkeypatch.setattr(redrive, "RECORDS_MAX", 2)
    await fail(console)
    async with Producer(console.address) as producer:
        for _ in range(2):
            await producer.send("dead", None, headers={"__dlq.errors.topic": "t"})
    assert "Send back all" in text_of(await console.get("/topics/dead"))
    await fail(console, b"1")
    question = await console.post("/topics/dead/redrive")
    assert "Skip 2 dead letters without a copy?" in text_of(question)
    assert await console.admin.group_offsets("redrive") == {}
    done = text_of(await agree(console, question))
    assert "Skipped 2 dead letters without a copy" in done and "More records follow" in done
    done = text_of(await agree(console, await console.post("/topics/dead/redrive")))
    assert "Sent 1 dead letter" in done and "Skipped" not in done
    assert await sent_back(console) == [b"1"]
