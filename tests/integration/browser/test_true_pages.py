"""Pages say nothing false, and a button does what its form shows, once."""

import asyncio
import json
import re
import time
from contextlib import aclosing

import pika
import pytest
from logd_client import Acl, Admin, TopicPartition, aio
from playwright.async_api import expect

from tests.integration.browser.steps import button, create, link, log_in, produce
from tests.support.nodes import free_port
from tests.support.quorum import RealCluster
from tools.served_console import console_of

pytestmark = pytest.mark.asyncio(loop_scope="module")

PASSWORD = "a password of her own"


async def fill(site, topic, partitions, count):
    async with aio.Admin(site.address) as admin, aio.Producer(site.address) as producer:
        await admin.create_topic(topic, partitions=partitions)
        for number in range(partitions * count):
            await producer.send(topic, b"v", partition=number % partitions)


async def add_user(address, name, *rights, **login):
    async with aio.Admin(address, **login) as admin:
        await admin.create_user(name, PASSWORD)
        await admin.create_acls([Acl(f"User:{name}", *each.split()) for each in rights])


def stat(page, label):
    named = page.locator(".stat-label").get_by_text(label, exact=True)
    return named.locator("xpath=../*[contains(@class, 'stat-value')]")


async def test_a_group_that_never_commits_one_partition_is_behind(page, site):
    await fill(site, "parcels", 2, 500)
    options = {"group_id": "stuck", "auto_offset_reset": "earliest", "enable_auto_commit": False}
    async with aio.Consumer("parcels", bootstrap_servers=site.address, **options) as consumer:
        await consumer.getone()
        await consumer.commit({TopicPartition("parcels", 0): 500})
        await page.goto(f"{site.url}/groups")
        row = page.locator("#groups tr", has_text="stuck")
        await expect(row.locator("td").nth(4)).to_have_text("500")
        await expect(row).not_to_contain_text("caught up")
        await link(page, "stuck").click()
        await expect(page.locator("#partitions")).to_contain_text("nothing is committed")
    await page.goto(f"{site.url}/groups/stuck/seek?to=end")
    await expect(page.locator("main")).to_contain_text("leaves out 1 partition without a commit")
    await page.goto(site.url)
    await expect(page.locator("#attention")).to_contain_text(
        re.compile("500 records behind.*committed nothing in 1 partition")
    )


async def test_a_monitoring_user_gets_no_all_clear(page, secured_site):
    site = secured_site
    await create(site, "salaries", [b"confidential"], **site.login)
    async with aio.Admin(site.address, **site.login) as admin:
        place = {TopicPartition("salaries", 0): 0}
        await admin.alter_group_offsets("payroll", place, dry_run=False)
    await add_user(site.address, "mon", "DESCRIBE CLUSTER", "DESCRIBE GROUP payroll", **site.login)
    await page.goto(f"{site.url}/cluster")
    await log_in(page, "mon", PASSWORD)
    await expect(page.locator("#partitions")).to_contain_text("your permissions hide")
    await expect(stat(page, "Partitions")).to_have_text(re.compile("^[1-9]"))
    await link(page, "Overview").click()
    await expect(page.locator("#attention")).to_contain_text("Nothing found in what you may see")
    await expect(page.locator("#queues")).to_contain_text("No queues that you may see")
    for label in ("Lag", "Jobs waiting", "Jobs failed"):
        await expect(stat(page, label)).to_have_text("\N{EN DASH}")
    await link(page, "payroll").click()
    await expect(stat(page, "Catches up")).to_have_text("not known")
    assert "salaries" not in await page.content()
    await link(page, "Queues").click()
    await expect(page.locator("#queues")).to_contain_text("No queues that you may see")


@pytest.mark.long
async def test_a_monitoring_user_learns_of_hidden_partitions_without_a_leader(page, tmp_path):
    (tmp_path / "password").write_text(PASSWORD)
    login = {"sasl_plain_username": "admin", "sasl_plain_password": PASSWORD}
    settings = {"LOGD__SECURITY__ADMIN_PASSWORD_FILE": str(tmp_path / "password")}

    class Secured(RealCluster):
        def _admin_at(self, addresses):
            return Admin(addresses, **login)

    with (
        Secured(tmp_path, settings=settings) as cluster,
        console_of(cluster.bootstrap, free_port()) as console,
    ):
        await add_user(cluster.bootstrap, "mon", "DESCRIBE CLUSTER", **login)
        with cluster.admin() as admin:
            admin.create_topic("single", partitions=3, replication_factor=1)
        down = cluster.controller() % 3 + 1
        cluster.nodes[down].kill()
        await page.goto(f"{console.url}/cluster")
        await log_in(page, "mon", PASSWORD)
        await expect(page.locator("#hidden")).to_contain_text("1 partition without a leader")
        await link(page, "Overview").click()
        await expect(page.locator("#attention")).to_contain_text("Partitions have no leader")
        start = page.locator("[data-kind=node_down] .command")
        await expect(start).to_have_text(f"logd dev start {down}")
        await page.goto(f"{console.url}/cluster/clients?node={down}")
        await expect(page.locator("h1")).to_have_text(f"Node {down} does not answer")
        await page.goto("about:blank")
        assert all("status of 503" in each for each in page.complaints)
        page.complaints.clear()


async def test_the_oldest_waiting_job_keeps_its_age_after_a_crash(page, tmp_path):
    with RealCluster(tmp_path, 1) as cluster, console_of(cluster.bootstrap, free_port()) as console:
        async with aio.App(cluster.bootstrap) as app:
            reports = app.queue("reports")
            await reports.add_many([reports.job("monthly")])
        added_s, node = time.time(), cluster.nodes[1]
        for end in (node.kill, node.stop):
            end()
            cluster.start()
        at_least_s = time.time() - added_s
        await page.goto(f"{console.url}/queues")
        oldest = page.locator("#queues tr", has_text="reports").locator("td").nth(7)
        units = {"ms": 0.001, "s": 1, "min": 60}
        parts = re.findall(r"([\d.]+) (\w+)", await oldest.inner_text())
        # The page rounds.
        assert sum(float(count) * units[unit] for count, unit in parts) >= 0.9 * at_least_s
        await page.goto("about:blank")


async def test_a_message_for_a_hidden_queue_is_not_called_unroutable(page, secured_site):
    site = secured_site
    parameters = pika.URLParameters(f"amqp://{site.amqp.removeprefix('amqp://')}")
    parameters.credentials = pika.PlainCredentials(*site.login.values())
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.exchange_declare("news", "fanout", durable=True)
        channel.queue_declare("archive", durable=True)
        channel.queue_bind("archive", "news")
    await add_user(site.address, "pia", "WRITE TOPIC news", "DESCRIBE TOPIC news", **site.login)
    await page.goto(f"{site.url}/exchanges?exchange=news")
    await log_in(page, "pia", PASSWORD)
    await page.get_by_text("Publish a message").click()
    await button(page, "Publish").click()
    await expect(page.locator("#flash")).to_contain_text("to at least 1 queue")
    await expect(page.locator("main")).to_contain_text("permissions hide may get it")
    assert not re.search("No queue would|archive", await page.content())


async def test_download_and_tail_take_what_the_form_shows(page, site):
    await fill(site, "readings", 3, 300)
    await page.goto(f"{site.url}/topics/readings?offset=0:5")
    form = page.get_by_role("search", name="Records")
    await form.get_by_label("From offset or time").fill("100:200")
    await form.get_by_label("Partitions").fill("2")
    async with page.expect_download() as saving:
        await button(page, "Download").click()
    lines = map(json.loads, (await (await saving.value).path()).read_text().splitlines())
    assert [(it["partition"], it["offset"]) for it in lines] == [(2, n) for n in range(100, 200)]

    await button(page, "Tail").click()
    await expect(page.locator("main")).to_contain_text("leaves out the offset 100:200")
    await expect(page.locator("#records .record-partition")).to_have_text(["partition 2"] * 50)


async def test_a_search_keeps_the_chosen_error_and_a_retry_takes_what_it_counts(page, site):
    def fail(job):
        return job.fail("timeout" if int(job.id) % 10 else "refused")

    async with aio.App(site.address) as app:
        mail = app.queue("mail")
        await mail.add_many(mail.job("odd" if n % 20 else "even", id=str(n)) for n in range(1_200))
        async with aclosing(mail.take(1_200)) as jobs:
            await asyncio.gather(*[fail(await anext(jobs)) for _ in range(1_200)])
        await page.goto(f"{site.url}/queues/mail")
        await link(page, "Fail: refused").click()
        await page.get_by_role("searchbox").fill("name=even")
        await page.keyboard.press("Enter")
        await expect(page.locator(".queues-conditions code")).to_have_count(2)
        await button(page, "Retry all that match").click()
        await expect(page.locator("h1")).to_have_text("Retry 60 failed jobs of mail?")

        await page.goto(f"{site.url}/queues/mail")
        group = page.locator("#failures tr", has_text="refused")
        await expect(group).to_contain_text("≥ 100")
        await group.get_by_role("button", name="Retry").click()
        await expect(page.locator("h1")).to_have_text("Retry 120 failed jobs of mail?")
        assert (await mail.counts()).waiting == 0
        await button(page, "Retry").click()
        await expect(page.locator("main")).to_contain_text("Retried 120 jobs")


async def twice(page, name):
    """A double click. The browser gives the first request up, which has arrived all the same."""

    async def send_twice(route):
        first = await route.fetch(max_redirects=0)
        assert first.status == 303
        await route.continue_()

    await page.route(re.compile(r"/(produce|add)$"), send_twice, times=1)
    async with page.expect_navigation():
        await button(page, name).first.dblclick()
    await expect(page.locator("#flash")).to_be_visible()


async def test_a_form_that_is_sent_twice_acts_once(page, site):
    await create(site, "once", [b"first"])
    async with aio.Admin(site.address) as admin:

        async def written():
            return (await admin.describe_topic("once")).partitions[0].end_offset

        for expected in (2, 3):
            await page.goto(f"{site.url}/topics/once")
            await page.locator("summary").get_by_text("Produce").click()
            await page.locator("textarea[name=value]").fill("the same")
            await twice(page, "Produce record")
            assert await written() == expected

        # The rows of a tail arrive after their page.
        await page.goto(f"{site.url}/topics/once?tail=1")
        await produce(site, "once", [b"live"])
        await page.locator("details.record > summary", has_text="live").click()
        await twice(page, "Produce again")
        assert await written() == 5


async def test_a_search_by_key_is_exact(page, site):
    keys = [b"order-42", b"order-42999", b"ORDER-42", b"other", b"\x00\xff", b"order-42"]
    async with aio.Admin(site.address) as admin, aio.Producer(site.address) as producer:
        await admin.create_topic("keyed", partitions=1)
        for key in keys:
            await producer.send("keyed", b"about order-42", key=key)
    await page.goto(f"{site.url}/topics/keyed")
    for typed, offsets in (("order-42", [5, 0]), ("00 ff", [4])):
        await page.get_by_label("Exact key").fill(typed)
        await page.keyboard.press("Enter")
        await expect(page.locator(".record-offset")).to_have_text([f"offset {n}" for n in offsets])


async def test_a_tail_fills_its_page_links_to_the_rest_and_says_why_it_ends(page, site):
    await create(site, "bursts", [b"before"])
    await page.goto(f"{site.url}/topics/bursts?tail=1")
    await produce(site, "bursts", [b"some"] * 80)
    await expect(page.locator("#records details.record")).to_have_count(81)
    await produce(site, "bursts", [b"many"] * 230)
    await expect(page.locator(".records-gap")).to_contain_text("skipped 30 offsets")
    await link(page, "Show them").click()
    await expect(page.locator(".record-offset").first).to_have_text("offset 110")

    await page.goto(f"{site.url}/topics/bursts?tail=1")
    async with aio.Admin(site.address) as admin:
        await admin.delete_topic("bursts")
    await expect(page.get_by_text("The topic has been deleted.")).to_be_visible()


async def test_the_forms_of_other_tabs_survive_a_login(page, secured_site):
    site = secured_site
    await create(site, "notes", [b"first"], **site.login)
    await add_user(site.address, "tom", "ALL TOPIC notes", **site.login)
    async with await page.context.new_page() as second:
        for tab in (page, second):
            await tab.goto(f"{site.url}/topics/notes")
        await log_in(page, *site.login.values())
        await page.locator("summary").get_by_text("Produce").click()
        await page.locator("textarea[name=value]").fill("typed before")
        await log_in(second, "tom", PASSWORD)
        await expect(second.locator("details.record")).to_contain_text("first")
    await button(page, "Produce record").click()
    await expect(page.locator("h1")).to_have_text("Send this form as tom?")
    await button(page, "Send").click()
    await expect(page.locator("#flash")).to_contain_text("typed before")


async def test_cancelled_jobs_and_ended_flows_get_no_wrong_offer(page, site):
    async with aio.App(site.address) as app:
        steps = app.queue("steps")
        await steps.add_many([steps.job("last", id="root").after(steps.job("first"))])
        await page.goto(f"{site.url}/queues/steps/jobs/root")
        await button(page, "Cancel the whole flow").click()
        await button(page, "Cancel flow").click()
        await expect(page.locator("#flash")).to_contain_text("Cancelled")
        await expect(button(page, "Cancel the whole flow")).to_have_count(0)
    await page.goto(site.url)
    finding = page.locator("[data-kind=failed_jobs]", has_text="Queue steps")
    await expect(finding).to_contain_text("logd queue failures steps")

    await page.goto(f"{site.url}/queues/steps")
    await page.get_by_text("Add a job").click()
    await page.get_by_label("Task", exact=True).fill("   ")
    await button(page, "Add job").click()
    await expect(page.locator("main")).to_contain_text("only spaces")
    assert "status of 400" in page.complaints.pop()


async def test_an_error_page_leaves_the_case_of_a_command(page, site):
    await page.goto(f"{site.url}/exchanges?exchange=missing")
    assert "status of 404" in page.complaints.pop()
    assert "logd exchange list" in await page.locator("main").inner_text()
    await expect(page.locator(".sentence", has_text="logd exchange")).to_have_count(0)
