"""A console in the test's own loop, and a visitor who uses it over HTTP."""

from __future__ import annotations

import asyncio
import json
import re
from contextlib import asynccontextmanager
from html.parser import HTMLParser
from urllib.parse import unquote, urlencode

import httpx

from logd.console import create_app

#: Markup, quotes, a template, a shell's syntax, control characters and the end of an event.
HOSTILE = (
    "<script>alert(1)</script><img src=x onerror=a>\"'&{{7*7}}$(id)`/%2F\x1b[31m\u202e\n\ndata: x"
)


class _Parsed(HTMLParser):
    def __init__(self, html):
        super().__init__()
        self.tags, self.texts, self._hidden = [], [], False
        self.feed(html)

    def handle_starttag(self, tag, attrs):
        self.tags.append((tag, dict(attrs)))
        self._hidden |= tag == "template"
        if tag not in ("span", "code", "mark"):
            self.texts.append(" ")

    def handle_endtag(self, tag):
        self._hidden &= tag != "template"

    def handle_data(self, data):
        if not self._hidden:
            self.texts.append(data)


def _html(page):
    return page if isinstance(page, str) else page.content.decode()


def text_of(page):
    """What a response or a piece of HTML says, with single spaces."""
    return " ".join("".join(_Parsed(_html(page)).texts).split())


def tags_of(page, name):
    """The attributes of each element called `name`."""
    return [attributes for tag, attributes in _Parsed(_html(page)).tags if tag == name]


def assert_inert(page):
    """Nothing in a response or a piece of HTML runs, loads from elsewhere, or steers a terminal."""
    html = _html(page)
    assert not re.search("[\x00-\x08\x0b-\x1f\x7f\u202e]", html)
    for tag, attributes in _Parsed(html).tags:
        assert tag not in ("style", "iframe", "object", "embed", "base"), tag
        assert not [name for name in attributes if name == "style" or name.startswith("on")]
        if tag in ("script", "img"):
            assert "/static/" in attributes.get("src", ""), (tag, attributes)
        for name in ("href", "src", "action"):
            assert re.match(r"/(?!/)|#|\?", attributes.get(name, "#")), attributes


async def press(visitor, page, part):
    """Send the first form of `page` that posts to an address with `part`, as a browser does."""
    forms = []
    for tag, attributes in _Parsed(_html(page)).tags:
        if tag == "form":
            forms.append((attributes, {}))
        elif tag == "input" and attributes.get("type") == "hidden":
            forms[-1][1][attributes["name"]] = attributes["value"]
    form, fields = next(
        each for each in forms if each[0]["method"] == "post" and part in each[0]["action"]
    )
    return await visitor.http.post(form["action"], data=fields)


class Visitor:
    """One browser without scripts."""

    def __init__(self, app, base_url="http://localhost"):
        self.app = app
        transport = httpx.ASGITransport(app)
        self.http = httpx.AsyncClient(transport=transport, base_url=base_url, follow_redirects=True)

    async def get(self, path, /, **query):
        return await self.http.get(path, params=query or None)

    async def token(self):
        inputs = tags_of(await self.get("/login"), "input")
        return next(each["value"] for each in inputs if each["name"] == "token")

    async def post(self, path, /, **fields):
        return await self.http.post(path, data={"token": await self.token(), **fields})

    async def login(self, user, password):
        return await self.post("/login", username=user, password=password)

    @asynccontextmanager
    async def events(self, path, /, headers=(), **query):
        """The events of a stream, which gets no further than one chunk beyond what was read."""
        raw, _, given = path.partition("?")
        sent = {"accept": "text/event-stream", **dict(headers)}
        request = self.http.build_request("GET", raw, headers=sent)
        scope = {
            "type": "http",
            "method": "GET",
            "path": unquote(raw),
            "raw_path": raw.encode(),
            "query_string": "&".join(filter(None, [given, urlencode(query)])).encode(),
            "headers": [(name.lower(), value) for name, value in request.headers.raw],
        }
        messages, gone = asyncio.Queue(1), asyncio.Event()

        async def receive():
            await gone.wait()
            return {"type": "http.disconnect"}

        async def send(message):
            if not gone.is_set():
                await messages.put(message)

        async def read():
            while (message := await messages.get()).get("more_body"):
                fields = dict(re.findall(r"(?m)^(\w+): (.*)$", message["body"].decode()))
                if "data" in fields:
                    yield json.loads(fields["data"]) | {"cursor": fields.get("id", "")}

        serving, events = asyncio.create_task(self.app(scope, receive, send)), read()
        try:
            start = await messages.get()
            assert start["status"] == 200, start
            yield events
        finally:
            gone.set()
            while not messages.empty():
                messages.get_nowait()
            await events.aclose()
            await serving


@asynccontextmanager
async def console_at(address, **options):
    """A visitor of a new console of the cluster at `address`."""
    app = create_app(address, **{"insecure": True} | options)
    visitor = Visitor(app)
    visitor.address = address
    try:
        yield visitor
    finally:
        await visitor.http.aclose()
        await app.close()
