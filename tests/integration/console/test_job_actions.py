"""Actions on jobs change what their page or question named, and no other job."""

import shlex
from contextlib import aclosing

from logd_client import TopicPartition

from logd.console.queues import failures, search
from tests.integration.console.test_queues import actions, app, errors_left, fail, links
from tests.support.console import console_at, press, tags_of, text_of
from tests.support.logins import set_mode, set_user
from tests.support.rights import ROOT, rule

__all__ = ["app"]


async def fail_again(queue, job, error):
    await job.retry()
    async with aclosing(queue.take(1)) as messages:
        await (await anext(messages)).fail(error)
    async for _ in queue.events("start"):
        if not (await queue.counts()).leased:
            return


async def test_a_slow_count_gets_a_page_whose_buttons_take_what_it_has_counted(
    console, app, monkeypatch
):
    queue = app.queue("q")
    await fail(queue, "old", "old", "other")
    with monkeypatch.context() as patch:
        patch.setattr(failures, "PATIENCE_S", 0)
        patch.setattr(failures, "_COUNT_PATIENCE_S", 60)
        counted = await console.post("/queues/q/discard?where=error~old")
        assert "Discard all 2" in text_of(counted)
        await fail(queue, "old")
        question = await press(console, counted, "/discard")
    assert "Discard 2 failed jobs of q?" in text_of(question)
    assert "Discarded 2 jobs" in text_of(await press(console, question, "/discard"))
    assert await errors_left(queue) == ["old", "other"]


async def test_a_discard_leaves_what_fails_after_its_question(console, app):
    queue = app.queue("q", partitions=2)
    await fail(queue, "old", "old", "old", "other")
    page = await console.get("/queues/q")
    question = await console.post(actions(page, "/discard?where")[0])
    assert "Discard 3 failed jobs of q?" in text_of(question)
    await fail_again(queue, (await queue.failed(1, where="error~old"))[0], "old")
    await fail(queue, "old")
    assert "Discarded 2 jobs" in text_of(await press(console, question, "/discard"))
    assert await errors_left(queue) == ["old", "old", "other"]

    question = await console.post("/queues/q/discard")
    assert "Discard all 3 failed jobs of q?" in text_of(question)
    await fail(queue, "late")
    assert "Discarded 3 jobs" in text_of(await press(console, question, "/discard"))
    assert await errors_left(queue) == ["late"]


async def test_a_retry_takes_the_failures_that_its_page_showed(console, app):
    queue = app.queue("q")
    await fail(queue, "a", "a")
    page = await console.get("/queues/q", state="failed")
    await fail(queue, "a")
    assert "Retry all 2" in text_of(page)
    assert "Retried 2 jobs" in text_of(await press(console, page, "/q/retry"))
    assert await errors_left(queue) == ["a"]
    # The row's job has failed again, which the visitor has not seen.
    async with aclosing(queue.take(2)) as messages:
        for _ in range(2):
            await (await anext(messages)).fail("b")
    async for _ in queue.events("start"):
        if (await queue.counts()).failed == 3:
            break
    assert (await press(console, page, "/jobs/0-0/retry")).status_code == 409


async def test_an_answer_does_not_count_for_a_new_queue_or_a_changed_job(console, app):
    queue = app.queue("q")
    await fail(queue, "old")
    whole = await console.post("/queues/q/discard")
    single = await console.post("/queues/q/jobs/0-0/discard")
    await (await queue.get("0-0")).retry()
    assert (await press(console, single, "/discard")).status_code == 409
    assert (await queue.counts()).waiting == 1

    await console.admin.delete_topic("q")
    await console.admin.create_topic("q", partitions=1, config={"queue": "true"})
    await console.post("/queues/q/add", task="t", id="new")
    await console.post("/queues/q/jobs/new/cancel")
    assert "is not the one" in text_of(await press(console, whole, "/discard"))
    assert (await console.admin.queue("q").counts()).failed == 1


async def test_links_and_buttons_tell_ids_from_positions(console, app):
    queue = app.queue("q")
    await queue.add_many([queue.job("plain"), queue.job("named", id="0-0")])
    await queue.add("third", id="0-1")
    page = await console.get("/queues/q")
    tasks = ["plain", "named", "third"]
    for task, link in zip(tasks, links(page, "/jobs/"), strict=True):
        assert f"Task {task} " in text_of(await console.get(link))
    titles = [each.get("title", "") for each in tags_of(page, "button")]
    lines = [shlex.split(each) for each in titles if "queue discard" in each]
    named = [await queue.get_at(line[line.index("--at") + 1]) for line in lines]
    assert [job.name for job in named] == tasks
    await console.post(actions(page, "/discard")[2], confirm="yes")
    assert [job.name async for job in queue.jobs("waiting")] == ["plain", "named"]
    assert (await console.get("/queues/q/jobs/0-1", at="id")).status_code == 404


async def test_a_delayed_job_runs_now(console, app):
    queue = app.queue("q")
    await queue.add_many(queue.job("t", id=each, delay=3600) for each in "ab")
    page = await console.get("/queues/q", state="delayed")
    assert "Ended the delay of the job b" in text_of(await press(console, page, "/jobs/b/run"))
    async with aclosing(queue.take(1)) as messages:
        assert (await anext(messages)).id == "b"
    assert [job.id async for job in queue.jobs("delayed")] == ["a"]


async def test_a_search_finds_shown_data_in_any_state(console, app):
    queue = app.queue("q")
    await queue.add_many(queue.job("t", {"order": n}, id=f"w{n}") for n in range(3))
    await queue.add("t", {"city": "Zürich", "status": "paid"}, id="late", delay=3600)
    for typed in ('"status": "paid"', "zürich", "data~Zürich"):
        page = await console.get("/queues/q", search=typed)
        assert links(page, "/jobs/") == ["/queues/q/jobs/late"], typed
        assert "Matches: no waiting 1 delayed" in text_of(page)


async def test_a_search_that_stops_early_says_so_and_goes_on(console, app, monkeypatch):
    monkeypatch.setattr(search, "SEARCH_S", 0)
    queue = app.queue("q")
    await queue.add_many(queue.job("t", {"n": f"<{n}>"}, id=f"j{n}") for n in range(1_600))
    first = await console.get("/queues/q", search="<1599>")
    assert "The search is not complete" in text_of(first)
    rest = await console.get(*links(first, "cursor="))
    assert links(rest, "/jobs/") == ["/queues/q/jobs/j1599"]
    assert "not complete" not in text_of(rest)


async def test_a_schedule_shows_its_options_and_is_removed(console, app):
    queue = app.queue("q")
    await queue.schedule("sync", "t", every=3600, phase=900, overlap="skip")
    await queue.schedule("kept", "t", every=3600)
    page = await console.get("/queues/q")
    assert "every 1 h, shifted by 15 min skips a tick while" in text_of(page)
    await press(console, await press(console, page, "/sync/remove"), "/remove")
    assert [each.name for each in await queue.schedules()] == ["kept"]


async def test_a_visitor_without_the_right_is_refused_before_the_question(console, app):
    queue = app.queue("q")
    await fail(queue, "why")
    await queue.schedule("s", "t", every=3600)
    await queue.add_many([queue.job("root", id="root").after(queue.job("leaf"))])
    await console.admin.create_topic("t", partitions=1)
    await console.admin.alter_group_offsets("g", {TopicPartition("t", 0): 0}, dry_run=False)
    await set_user(console.node)
    rules = ["READ topic q", "READ topic t", "DESCRIBE_CONFIGS topic t", "DESCRIBE group g"]
    await set_mode(console.node, "report")
    await console.node.services.security.change_acls(ROOT, list(map(rule, rules)), [])
    await set_mode(console.node, "enforced")
    form = {"before": "end", "to": "end", "setting": "retention.ms", "value": "1", "partitions": 2}
    async with console_at(console.address) as ann:
        await ann.login("ann", "right")
        for path in (
            "queues/q/discard", "queues/q/jobs/0-0/discard", "queues/q/schedules/s/remove",
            "queues/q/jobs/root/flow/cancel", "topics/t/delete", "topics/t/trim",
            "topics/t/settings", "topics/t/partitions", "groups/g/delete", "groups/g/seek",
            "topics/t/erase",
        ):  # fmt: skip
            refused = await ann.post(f"/{path}", key="k", **form)
            assert (refused.status_code, "ann may not" in text_of(refused)) == (403, True), path
