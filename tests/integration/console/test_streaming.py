"""Event streams and downloads end with their reader, and cost a bounded amount."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest
from logd_wire.errors import NetworkError, UnknownTopicError

from logd.console import streaming
from logd.console.web import Response, Update, get
from tests.support.console import HOSTILE


@pytest.fixture
def source(monkeypatch):
    """Behind /tail: counts the events `made`, and raises `error` after the first."""
    state = SimpleNamespace(made=0, closed=asyncio.Event(), error=None, pages=[])

    async def updates(cursor):
        try:
            while not state.made or not state.error:
                state.made += 1
                yield Update("prepend", "list", HOSTILE, cursor=cursor)
            raise state.error
        finally:
            state.closed.set()

    async def tail(request):
        return request.events(updates(request.http.headers.get("last-event-id", "")))

    async def live(_visit):
        if isinstance(page := state.pages.pop(0) if state.pages else "last", Exception):
            raise page
        return Response(page)

    added = [get("/tail", tail), get("/live", live, live_s=0.001)]
    monkeypatch.setattr("logd.console.app.ROUTES", added)
    return state


async def test_a_reader_that_takes_nothing_costs_a_few_events_and_is_given_up(
    console, source, monkeypatch
):
    async with console.events("/tail") as events:
        await anext(events)
        monkeypatch.setattr(streaming, "STALL_S", 0.05)
        await anext(events)
        await source.closed.wait()
        assert source.made <= 4
    assert console.app.site.slots.taken == 0


async def test_streams_are_bounded_in_number_and_end_with_their_reader(console, source):
    console.app.site.slots.limit = 1
    async with console.events("/tail", last_event_id="0:7") as events:
        event = await anext(events)
        assert (event["html"], event["cursor"]) == (HOSTILE, "0:7")
        assert (await console.get("/tail")).status_code == 429
    assert source.closed.is_set()
    async with console.events("/tail", last_event_id="1\n\ndata: x") as events:
        assert (await anext(events))["cursor"] == ""


async def test_a_stream_is_bounded_in_time(console, source, monkeypatch):
    monkeypatch.setattr(streaming, "LIFETIME_S", 0)
    assert (await console.get("/tail")).status_code == 200


@pytest.mark.parametrize(
    ("error", "ops"),
    [(UnknownTopicError("x"), ["problem", "end"]), (NetworkError("x"), ["problem"])],
)
async def test_only_an_error_that_may_pass_has_the_browser_connect_again(
    console, source, error, ops
):
    source.error = error
    async with console.events("/tail") as events:
        assert [each["op"] async for each in events] == ["prepend", *ops]


async def test_a_live_page_sends_changes_and_outlasts_an_outage(console, source):
    source.pages = ["one", "one", NetworkError("gone"), "one"]
    async with console.events("/live") as events:
        first, problem, again, last = [await anext(events) for _ in range(4)]
    assert [each["html"] for each in (first, again, last)] == ["one", "one", "last"]
    assert problem["op"] == "problem" and console.address in problem["html"]
