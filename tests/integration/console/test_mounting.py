"""docs/operating/console.md: inside FastAPI and beside Django, without lifespan events."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from starlette.responses import PlainTextResponse

from tests.support.console import Visitor, tags_of
from tests.support.logins import set_user

PAGE = (Path(__file__).parents[3] / "docs/operating/console.md").read_text()
FASTAPI, DJANGO = re.findall(r"(?ms)^```python\n(.*?)^```", PAGE)


@pytest.mark.parametrize(("code", "name"), [(FASTAPI, "app"), (DJANGO, "application")], ids="fd")
async def test_every_url_stays_under_the_prefix(console, monkeypatch, code, name):
    monkeypatch.setenv("LOGD_BOOTSTRAP", console.address)
    # Django's own application needs a project, and sees none of the console's requests.
    monkeypatch.setattr("django.core.asgi.get_asgi_application", lambda: PlainTextResponse("", 404))
    await console.admin.create_topic("logd")
    names = {}
    exec(code, names)
    visitor = Visitor(names[name], "https://shop.example.com")
    try:
        assert (await visitor.get("/topics")).status_code == 404
        form = await visitor.get("/logd/topics/logd")
        assert form.url.path == "/logd/login"
        token = next(each["value"] for each in tags_of(form, "input") if each["name"] == "token")
        fields = {"token": token, "confirm": "yes"}
        assert (await visitor.http.post("/logd/topics/logd/delete", data=fields)).status_code == 403
        await set_user(console.node)
        await visitor.http.post(
            "/logd/login", data=fields | {"username": "ann", "password": "right"}
        )
        for path in ("/logd", "/logd/topics", "/logd/topics/logd"):
            page = await visitor.get(path)
            assert page.status_code == 200
            wanted = {"a": "href", "link": "href", "script": "src", "form": "action"}
            urls = [one.get(at, "#") for tag, at in wanted.items() for one in tags_of(page, tag)]
            assert [url for url in urls if not url.startswith(("/logd/", "#"))] == []
        assert (await visitor.get(tags_of(page, "script")[0]["src"])).status_code == 200
        assert [cookie.path for cookie in visitor.http.cookies.jar] == ["/logd"]
        token = next(each["value"] for each in tags_of(page, "input") if each["name"] == "token")
        fields = {"token": token, "confirm": "yes"}
        deleted = await visitor.http.post("/logd/topics/logd/delete", data=fields)
        assert deleted.url.path == "/logd/topics" and await console.admin.list_topics() == []
    finally:
        await names["console"].close()
