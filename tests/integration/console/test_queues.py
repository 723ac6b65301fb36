"""The pages of queues and jobs, over HTTP on a real node."""

import asyncio
from contextlib import aclosing

import pytest
from logd_client.aio import App

from logd.console.queues import failures, job
from tests.integration.console.test_overview import showing
from tests.support.console import HOSTILE, assert_inert, console_at, tags_of, text_of
from tests.support.logins import set_mode, set_user
from tests.support.rights import ROOT, rule


@pytest.fixture
async def app(console, monkeypatch):
    monkeypatch.setattr(failures, "PATIENCE_S", 60)
    async with App(console.address) as app:
        yield app


async def fail(queue, *errors):
    await queue.add_many(queue.job("task", {"error": each}) for each in errors)
    async with aclosing(queue.take(len(errors))) as messages:
        for _ in errors:
            message = await anext(messages)
            await message.fail(message.data["error"])
    async for event in queue.events("start"):
        if event.kind == "failed" and (await queue.counts()).leased == 0:
            return


def actions(page, part):
    return [form["action"] for form in tags_of(page, "form") if part in form["action"]]


def links(page, part):
    return [each["href"] for each in tags_of(page, "a") if part in each["href"]]


async def errors_left(queue):
    return sorted(each.error.removeprefix("Fail: ") for each in await queue.failed(None))


async def test_a_group_is_retried_or_discarded_whole_and_alone(console, app, monkeypatch):
    monkeypatch.setattr(failures, "NEWEST", 4)
    queue = app.queue("q")
    await fail(queue, "a\r\nb", "a", "a\nb", "a", "a\r\nb", "a\r\nb", "a\r\nb", "a")
    page = await console.get("/queues/q")
    assert "count the newest 4 of 8 failed jobs" in text_of(page)
    done = await console.post(actions(page, "/retry?where")[0])
    assert "Retried 4 jobs. logd queue retry q --where error.digest=" in text_of(done)
    assert await errors_left(queue) == ["a", "a", "a", "a\nb"]
    discard = actions(done, "/discard?where")[0]
    assert "logd queue discard q --where 'error=Fail: a'" in text_of(await console.post(discard))
    assert len(await errors_left(queue)) == 4
    assert "Discarded 3 jobs" in text_of(await console.post(discard, confirm="yes"))
    assert (await console.post("/queues/q/retry", where="")).status_code == 400
    assert "Retried 1 job" in text_of(await console.post("/queues/q/retry"))
    assert (await queue.counts()).waiting == 5


async def test_all_failures_are_counted_on_request(console, app, monkeypatch):
    monkeypatch.setattr(failures, "NEWEST", 1)
    await fail(app.queue("q"), "old", "old", "new")
    (rest,) = links(await console.get("/queues/q"), "/failures")
    async with console.events(rest) as events:
        while "as they were" not in (text := text_of((await anext(events))["html"])):
            assert "of 3 failed jobs" in text
    assert "Fail: old task task · rejected 2" in text
    done = await console.post("/queues/q/discard", confirm="yes")
    assert "Discarded 3 jobs. logd queue purge q --state failed" in text_of(done)


async def test_a_long_retry_shows_its_progress_and_can_be_stopped(console, app, monkeypatch):
    queue = app.queue("q")
    await fail(queue, "a", "b", "c")
    kind, begun = type(console.admin.queue("q")), asyncio.Event()
    retry_failed = kind.retry_failed

    async def slowly(self, *, on_progress, **options):
        def advance(retried, selected):
            on_progress(retried, selected)
            return retried and begun.set()

        await retry_failed(self, rate="1/h", on_progress=advance, **options)

    monkeypatch.setattr(kind, "retry_failed", slowly)
    monkeypatch.setattr(failures, "PATIENCE_S", 0)
    path = (await console.post("/queues/q/retry")).url.path
    await begun.wait()
    assert (await console.post("/queues/q/retry")).url.path == path
    assert "Retried 1 job of 3." in text_of(await console.get(path))
    assert links(await console.get("/queues/q"), "/operations/") == [path]
    monkeypatch.setattr(failures, "PATIENCE_S", 60)
    assert "was stopped" in text_of(await console.post(f"{path}/stop"))
    assert await errors_left(queue) == ["b", "c"]


async def test_jobs_are_added_paged_cancelled_and_retried(console, app):
    queue = app.queue("q", partitions=2)
    await queue.add_many(queue.job("t", id=f"j{n}") for n in range(30))
    first = await console.get("/queues/q")
    second = await console.get(links(first, "cursor=")[0])
    assert len({*links(first, "/jobs/"), *links(second, "/jobs/")}) == 30
    form = {"task": "t", "data": '{"cents": 1.50}', "id": "-x", "delay": "1h", "priority": "2"}
    page = await console.post("/queues/q/add", **form)
    line = """logd queue add q t '{"cents":1.50}' --id -x --delay 1h --priority 2"""
    assert line in text_of(page)
    assert (await queue.get("-x")).record.value == b'{"cents":1.50}'
    assert "Nothing was added" in text_of(await console.post("/queues/q/add", **form))
    (cancel,) = actions(page, "/cancel")
    page = await console.post(cancel)
    assert (await console.post(cancel)).status_code == 409
    await console.post(*actions(page, "/retry"))
    assert (await queue.get("-x")).state == "waiting"
    await console.post(*actions(page, "/discard"), confirm="yes")
    await queue.add("other", id="-x")
    assert (await console.post(cancel)).status_code == 409
    for verb in ("pause", "resume"):
        assert f"logd queue {verb} q" in text_of(await console.post(f"/queues/q/{verb}"))
        assert (await queue.counts()).paused == (verb == "pause")


async def test_a_flow_is_followed_down_and_up(console, app, monkeypatch):
    first, other = app.queue("q"), app.queue("other")
    middle = other.job("sum", id="mid").after(first.job("part", id="leaf"))
    await first.add_many([first.job("total", id="root").after(middle, other.job("part", id="b"))])
    async for event in first.events("start"):
        if event.id == "leaf":
            break
    root = await console.get("/queues/q/jobs/root")
    assert links(root, "/jobs/") == [
        "/queues/other/jobs/mid", "/queues/q/jobs/leaf", "/queues/other/jobs/b",
    ]  # fmt: skip
    leaf = await console.get("/queues/q/jobs/leaf")
    assert "held total root in q · 0 of 2 done held sum mid in other" in text_of(leaf)
    assert links(leaf, "/jobs/")[:2] == ["/queues/q/jobs/root", "/queues/other/jobs/mid"]
    monkeypatch.setattr(job, "SMALL_BYTES", 0)
    monkeypatch.setattr(job, "NEAR_RECORDS", 0)
    (history,) = links(await console.get("/queues/q/jobs/root"), "history=")
    assert "added" in text_of(await console.get(history))


async def test_users_text_stays_text(console, app):
    queue = app.queue("q")
    await fail(queue, HOSTILE)
    child = queue.job(HOSTILE, {HOSTILE: HOSTILE}, id=HOSTILE.replace("\n", ""), key=b"\xff<b>")
    await queue.add_many([queue.job("t", id="..").after(child)])
    await queue.schedule(HOSTILE, HOSTILE, cron="0 8 29 2 *")
    async for event in queue.events("start"):
        if event.name == HOSTILE and event.kind == "added":
            break
    page = await console.get("/queues/q")
    ran = await console.post(*actions(page, "/run"))
    assert "Added a job of the schedule <script>" in text_of(ran)
    pages = [page, ran, await console.post(actions(page, "/discard?where")[0])]
    pages.append(await console.get("/queues/q", where=f"name={HOSTILE}"))
    held = await console.get("/queues/q", state="held")
    for path in {*links(page, "/jobs/"), *links(page, "where="), *links(held, "/jobs/")}:
        pages.append(await console.get(path))
    for each in pages:
        assert_inert(each)
        assert (each.status_code, "<script>alert" in text_of(each)) == (200, True), each.url


async def test_what_is_missing_or_wrong_is_said(console, app):
    assert "logd queue create" in text_of(await console.get("/queues"))
    await console.admin.create_topic("stream")
    await app.queue("q").add("t")
    assert links(await console.get("/queues"), "/queues/")[0] == "/queues/q"
    for path in ("nope", "stream", "%00", "q/jobs/no", "q/jobs/9-9", "q/jobs/" + "x" * 300):
        assert (await console.get(f"/queues/{path}")).status_code == 404, path
    for path in ("nope/add", "nope/retry", "q/schedules/no/run", "q/operations/no/stop"):
        assert (await console.post(f"/queues/{path}", task="t")).status_code == 404, path
    for name in ("state", "where", "cursor", "by"):
        assert (await console.get("/queues/q", **{name: "?"})).status_code == 400, name
    for name in ("data", "delay", "priority"):
        assert (await console.post("/queues/q/add", task="t", **{name: "?"})).status_code == 400
    assert [each.name for each in await console.admin.list_topics()] == ["q", "stream"]


async def test_a_visitor_has_only_their_own_rights(console, app):
    await fail(app.queue("q"), "secret")
    await app.queue("hidden").add("t")
    await set_user(console.node)
    await set_mode(console.node, "report")
    await console.node.services.security.change_acls(ROOT, [rule("DESCRIBE topic q")], [])
    await set_mode(console.node, "enforced")
    async with console_at(console.address) as ann:
        await ann.login("ann", "right")
        # Only a sample tells a user who may not see settings which topics are queues.
        listed = await showing(ann, "/queues", lambda text: " q " in text)
        page = await ann.get("/queues/q")
        assert links(listed, "/queues/") == ["/queues/q", "/queues/q?state=failed"]
        assert "may not read" in text_of(page)
        assert "secret" not in page.text
        for path in ("q?state=failed", "q/failures", "q/jobs/0-0"):
            assert (await ann.get(f"/queues/{path}")).status_code == 403, path
        for path in ("retry", "discard", "pause", "add"):
            refused = await ann.post(f"/queues/q/{path}", task="t", confirm="yes")
            assert refused.status_code == 403, path
