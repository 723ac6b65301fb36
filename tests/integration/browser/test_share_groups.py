"""Share groups and dead letters, as a visitor sees them."""

import asyncio
import shlex

import pytest
from logd_client import aio
from playwright.async_api import expect

from tests.integration.browser.test_tasks import button, create, link
from tests.integration.cli.conftest import Shell, clean_environ
from tests.integration.console.test_redrive import give_up, stored
from tests.support.kafka import RawClient
from tests.support.shares import ACCEPT, REJECT, RELEASE, answers_in, records_in

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def work_off(site, name, verdicts, config=None):
    """A member of the group `name` judges each record of a new topic `name`, and leaves."""
    await create(site, name, [b"job %d" % number for number in range(len(verdicts))])
    async with aio.Admin(site.address) as admin:
        await admin.configure_group(name, {"share.auto.offset.reset": "earliest", **(config or {})})
        await admin.group_offsets(name)
        topic_id = bytes.fromhex((await admin.describe_topic(name)).id)
    client, who = await RawClient.connect(site.kafka), {"group_id": name, "member_id": "m"}

    def topics(*batches):
        partition = {"partition_index": 0, "acknowledgement_batches": batches}
        return [{"topic_id": topic_id, "partitions": [partition]}]

    await client.call("ShareGroupHeartbeat", 1, **who, subscribed_topic_names=[name])
    terms = {"max_records": 500, "min_bytes": 1, "max_wait_ms": 60_000}
    [answer] = answers_in(await client.call("ShareFetch", 2, **who, **terms, topics=topics()))
    last = len(verdicts) - 1
    assert len(records_in(answer)) == len(verdicts)
    said = topics({"first_offset": 0, "last_offset": last, "acknowledge_types": verdicts})
    await client.call("ShareAcknowledge", 2, **who, share_session_epoch=-1, topics=said)
    await client.call("ShareGroupHeartbeat", 1, **who, member_epoch=-1)
    client.writer.close()
    await client.writer.wait_closed()


async def preview(page, site, group, to):
    await page.goto(f"{site.url}/groups/{group}")
    await page.get_by_label("Go to").fill(to)
    await button(page, "Preview").click()
    return page.locator("main")


async def test_a_seek_and_the_unread_records_count_what_is_acknowledged(page, site):
    await work_off(site, "images", [ACCEPT] * 2 + [RELEASE] + [ACCEPT] * 97)
    for to, effect in (
        ("start", "100 records will come again."),
        ("50", "50 records will come again, and 1 will be skipped"),
        ("end", "0 records will come again, and 1 will be skipped"),
    ):
        await expect(await preview(page, site, "images", to)).to_contain_text(effect)
    await page.goto(f"{site.url}/groups/images")
    await link(page, "Unread records").click()
    await expect(page.locator(".record-value")).to_have_text(["job 2"])

    await page.goto(f"{site.url}/groups/images")
    await button(page, "Delete").click()
    await expect(page.locator(".dialog")).to_contain_text("It forgets its acknowledgements")


async def test_a_group_that_waits_for_its_dead_letter_topic_says_so(page, site, tmp_path):
    config = {"errors.deadletterqueue.topic.name": "dlq.videos"}
    await work_off(site, "videos", [REJECT, ACCEPT, REJECT, REJECT], config)
    shell, discards = Shell(clean_environ(tmp_path)), "discards 3 waiting dead letters"
    await expect(await preview(page, site, "videos", "end")).to_contain_text(discards)
    seek = ("group", "seek", "videos", "--to", "end", "-b", site.address)
    assert discards in (await asyncio.to_thread(shell.run, *seek)).stderr.decode()

    await page.goto(site.url)
    attention = page.locator("#attention")
    await expect(attention).to_contain_text("Group videos waits for its dead-letter topic")
    await expect(attention).not_to_contain_text("Group videos is behind")
    await page.goto(f"{site.url}/groups/videos")
    await expect(page.locator("#figures")).to_contain_text("Dead letters waiting")
    await expect(page.locator("#partitions")).to_contain_text("Unread records at 0, 2 to 3")
    notice = page.locator("#letters .notice")
    await expect(notice).to_contain_text("Topic dlq.videos does not exist")
    words = shlex.split(await notice.locator(".command code").inner_text())
    await asyncio.to_thread(shell.out, *words[1:])
    await expect(notice).to_have_count(0)

    await link(page, "dlq.videos").click()
    await expect(page.locator(".record-value")).to_have_text(["no copy of the record"] * 3)


async def letters(site, name, *given):
    async with aio.Admin(site.address) as admin:
        await admin.create_topic(name, partitions=3)
        await admin.create_topic(f"{name}.dead", partitions=1, config={"retention.ms": -1})
    await give_up(site.address, *given, dead=f"{name}.dead")
    return f"{site.url}/topics/{name}.dead"


async def test_rows_show_what_is_sent_and_a_deleted_topic_blocks_nothing(page, site):
    await page.goto(
        await letters(site, "a", ("a", 1, b"one"), ("gone", 0, b"two"), ("a", 2, b"three"))
    )
    rows = page.locator("details.record")
    sent = rows.filter(has=page.locator(".badge", has_text="sent back")).locator(".record-value")
    await rows.first.locator("summary").first.click()
    await button(rows.first, "Send back").click()
    await button(page, "Send back").click()
    await expect(sent).to_have_text(["three"])

    await button(page, "Send back all").click()
    await expect(page.locator(".dialog")).to_contain_text("This skips 1 dead letter of gone")
    await button(page, "Send back").click()
    await expect(sent).to_have_text(["three", "one"])
    assert await stored(site.address, "a") == [(1, b"one"), (2, b"three")]

    await create(site, "gone", [b""])
    await rows.nth(1).locator("summary").first.click()
    await button(rows.nth(1), "Send back").click()
    await button(page, "Send back").click()
    await expect(sent).to_have_text(["three", "two", "one"])


async def test_the_command_beside_the_button_does_what_the_button_does(page, site, tmp_path):
    await page.goto(await letters(site, "b", ("b", 2, b"one"), ("b", 1, b"two")))
    await button(page, "Send back all").click()
    words = shlex.split(await page.locator(".dialog .command code").inner_text())
    await asyncio.to_thread(Shell(clean_environ(tmp_path)).out, *words[1:])
    await button(page, "Send back").click()
    await expect(page.locator("main")).to_contain_text("no dead letters left")
    assert await stored(site.address, "b") == [(1, b"two"), (2, b"one")]
