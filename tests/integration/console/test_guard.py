"""What the console refuses, on every route that it has."""

from __future__ import annotations

import re
from urllib.parse import quote

import pytest

from logd.console import guard, routes
from logd.console.web import get, post
from tests.support.console import HOSTILE, assert_inert, console_at, tags_of, text_of
from tests.support.logins import node_at
from tests.support.nodes import free_port


def paths(method):
    found = [each for each in routes.ROUTES if each.method == method and not each.public]
    assert found
    return [re.sub(r"\{\w+\}", "x", each.pattern) for each in found]


@pytest.fixture
def changes(monkeypatch):
    """What a POST to /probe has done. GET /probe fails."""
    done = []

    async def change(request):
        if ask := request.confirm(
            "Sure?", request.text("name"), command="logd probe", button="Yes"
        ):
            return ask
        done.append(request.texts("name"))
        return request.done(
            f"Did {request.text('name')}", to=request.url("gone"), command="logd probe"
        )

    async def fail(_visit):
        raise ZeroDivisionError("a secret")

    added = [post("/probe", change), get("/probe", fail)]
    monkeypatch.setattr("logd.console.app.ROUTES", [*added, *routes.ROUTES])
    return done


@pytest.mark.parametrize(
    "headers",
    [
        {"origin": "http://other.test"},
        {"origin": "http://localhost:8000"},
        {"origin": "null"},
        {"referer": "http://localhost.other.test/page"},
        {"sec-fetch-site": "same-site"},
    ],
)
async def test_a_form_of_another_origin_is_refused(console, changes, headers):
    fields = {"token": await console.token(), "confirm": "yes"}
    for path in ["/probe", "/login", *paths("POST")]:
        refused = await console.http.post(path, data=fields, headers=headers)
        assert refused.status_code == 403 and "another origin" in refused.text
    assert changes == []
    await console.http.post("/probe", data=fields, headers={"origin": "http://localhost"})
    assert changes == [[]]


async def test_a_change_needs_the_token_of_its_own_browser(console, changes):
    others = await console.token()
    console.http.cookies.clear()
    for path in ["/probe", "/login", *paths("POST")]:
        for token in ("", "é", others):
            refused = await console.http.post(path, data={"token": token, "confirm": "yes"})
            assert refused.status_code == 403 and "no valid token" in refused.text
    assert changes == []


async def test_read_only_refuses_every_change(console, changes):
    async with console_at(console.address, read_only=True) as visitor:
        for path in ["/probe", *paths("POST")]:
            refused = await visitor.post(path, confirm="yes")
            assert refused.status_code == 403 and "console is read-only" in refused.text
    assert changes == []


async def test_only_configured_hosts_are_served(console):
    async with console_at(console.address, hosts=["Logd.test", "fd00::1"]) as visitor:

        async def status(host, path="/login"):
            return (await visitor.http.get(path, headers={"host": host})).status_code

        for host in ("logd.test", "LOGD.test:8443", "[fd00::1]:1", "[::1]:7188", "127.0.0.1"):
            assert await status(host) == 200
        for host in ("other.test", "localhost.other.test", "localhost@other.test", ""):
            assert (await status(host), await status(host, "/healthz")) == (403, 200)


async def test_every_answer_forbids_inline_scripts_and_frames(console):
    page = await console.get("/login")
    assert {"HttpOnly", "SameSite=Strict"} <= set(page.headers["set-cookie"].split("; "))
    files = [each["href"] for each in tags_of(page, "link")] + [tags_of(page, "script")[0]["src"]]
    answers = {path: await console.get(path) for path in ("/login", "/static/x", *files)}
    assert [each.status_code for each in answers.values()] == [200, 404, 200, 200, 200]
    for answer in answers.values():
        policy = answer.headers["content-security-policy"]
        assert "script-src 'self';" in policy and "frame-ancestors 'none'" in policy


async def test_what_destroys_asks_first_and_keeps_its_fields_exactly(console, changes):
    names = [HOSTILE, "a\r\x00b"]
    asked = await console.post("/probe", name=names)
    assert_inert(asked)
    assert changes == [] and "logd probe" in text_of(asked)
    fields = {each["name"]: each["value"] for each in tags_of(asked, "input")}
    after = await console.http.post("/probe", data=fields)
    assert changes == [names] and r"Did a\r\x00b logd probe" in text_of(after)
    assert "Did a" not in text_of(await console.get("/gone"))


async def test_bad_requests_get_pages_that_say_why(console, changes, caplog):
    large = await console.post("/probe", name="x" * guard.FORM_BYTES_MAX)
    assert large.status_code == 413 and "at most 4 MiB" in large.text
    assert (await console.post("/probe", name=["x"] * 2_000)).status_code == 413
    assert (await console.get("/logout")).headers["allow"] == "POST"
    missing = await console.get(f"/{quote(HOSTILE, safe='')}/%ff")
    assert missing.status_code == 404
    assert_inert(missing)
    failed = await console.get("/probe")
    assert failed.status_code == 500 and "a secret" not in failed.text
    assert "a secret" in caplog.text


async def test_a_cluster_that_does_not_answer_is_named_until_it_does(tmp_path):
    address = f"127.0.0.1:{free_port()}"
    async with console_at(address) as visitor:
        page = await visitor.get("/topics")
        assert (page.status_code, page.headers["refresh"]) == (503, "3")
        assert "The cluster does not answer" in page.text and address in page.text
        assert (await visitor.get("/healthz")).status_code == 200
        async with node_at(tmp_path, {"listeners.grpc": address}, enforced=False):
            while page.status_code == 503:
                page = await visitor.get("/topics")
            assert page.status_code == 200
