"""The keys on the page of a queue."""

import asyncio

from tests.integration.console.test_queues import app, links
from tests.support.console import HOSTILE, assert_inert, text_of

__all__ = ["app"]


async def test_the_busiest_keys_lead_to_their_jobs(console, app):
    queue = app.queue("q", fair=True, partitions=2)
    await queue.add_many(queue.job("t", key=key) for key in ("=b", "a&b", "a&b", None))
    page = await console.get("/queues/q")
    assert "Key Waiting a&b 2 =b 1" in text_of(page)
    lists = [await console.get(link) for link in links(page, "where=key")]
    assert [len(links(each, "/jobs/")) for each in lists] == [2, 1]


async def test_a_plain_queue_has_a_column_of_keys_once_a_job_has_one(console, app):
    await app.queue("q").add("t")
    assert "Task Priority" in text_of(await console.get("/queues/q"))
    await app.queue("q").add("t", key="ann")
    text = text_of(await console.get("/queues/q"))
    assert "Task Key Priority" in text
    assert "t ann 0" in text
    assert "most waiting jobs" not in text


async def test_keys_stay_text(console, app):
    queue = app.queue("q", fair=True)
    await queue.add_many(queue.job("t", key=key) for key in (HOSTILE, b"\xff", "k" * 2000, " ", ""))
    page = await console.get("/queues/q")
    assert "most waiting jobs" in text_of(page)
    assert_inert(page)
    for link in links(page, "where=key"):
        assert len(links(await console.get(link), "/jobs/")) == 1


async def test_a_key_is_purged_after_a_question(console, app):
    queue = app.queue("q")
    await queue.add_many(queue.job("t", key=key) for key in ("a&b", "a&b", "ann"))
    path = "/queues/q/keys/purge"
    assert "with the key 'a&b'?" in text_of(await console.post(path, key="a&b"))
    assert "Discarded 2 jobs" in text_of(await console.post(path, key="a&b", confirm="yes"))
    assert (await queue.counts()).waiting == 1


async def test_the_page_names_the_limit_that_holds_jobs_back(console, app):
    queue = app.queue("q", rate_per_key="1/h")
    task = queue.task(name="t")(lambda: None).options(key="ann")
    first, _ = await task.send_many([{}, {}])
    assert "wait for a limit" not in text_of(await console.get("/queues/q"))
    worker = asyncio.create_task(app.run(concurrency=4))
    await first.result()
    text = text_of(await console.get("/queues/q"))
    app.stop()
    await worker
    assert "more workers would not help. This queue has queue.rate_per_key=1/h" in text
