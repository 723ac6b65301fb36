"""Exchanges with their bindings, the route of a key, and publishing."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from typing import Any, Final

from logd_client.exchange_values import BindingInfo, ExchangeDescription, ExchangeInfo, MessageRoute
from logd_wire.errors import UnknownTopicError
from logd_wire.words import counted

from logd.console.exchanges.drawing import Edge, draw
from logd.console.queues.links import line
from logd.console.queues.pages import queue_names
from logd.console.web import Paged, PageRequest, Problem, Response
from logd.reports.exchanges import alternate_of, features, is_default, shown_name, table_of

_BINDINGS_A_PAGE: Final = 30
#: More exchanges are named in a text field, and listed only as far as the filter leaves so many.
_LISTED_MAX: Final = 100


def _headers(request: PageRequest) -> dict[str, Any]:
    try:
        return table_of(request.text("headers"))
    except ValueError as error:
        raise Problem(400, f"The headers {error}.") from None


def _option(flag: str, table: dict[str, Any]) -> list[str]:
    return [flag, json.dumps(table, ensure_ascii=False)] if table else []


async def exchanges(request: PageRequest) -> Response:
    every, (stored, seen) = await asyncio.gather(
        request.admin.list_exchanges(), queue_names(request)
    )
    name, key, wanted = request.text("exchange"), request.text("key"), request.text("q").casefold()
    listed = [each for each in every if wanted in shown_name(each.name).casefold()]
    drawn = [each for each in listed if not is_default(each.name)]
    route = route_line = None
    if name:
        drawn = [each for each in every if shown_name(each.name) == name]
        if not drawn:
            drawn = [(await _described(request, name)).exchange]
    if name and request.texts("key"):
        route = await request.admin.route(name, key, headers=(headers := _headers(request)))
        options = _option("--headers", headers)
        route_line = line("route", name, key, options=options, group="exchange")
        drawn += _reached(every, drawn[0], route)
    paged = await _edges(request, drawn, route)
    names = [shown_name(each.name) for each in sorted(every, key=_usefulness)]
    return request.page(
        "exchanges/page.html",
        listed=sorted(listed, key=_usefulness)[:_LISTED_MAX],
        more=max(0, len(listed) - _LISTED_MAX),
        choices=names if len(names) <= _LISTED_MAX else None,
        name=name,
        route=route,
        route_line=route_line,
        paged=paged,
        drawing=draw(paged.items),
        queues=seen.queues,
        stored=set(stored),
        shown_name=shown_name,
        features=features,
    )


async def _described(request: PageRequest, name: str) -> ExchangeDescription:
    if not name.isprintable():
        raise Problem(404, f"There is no exchange {name!r}.")
    return await request.admin.describe_exchange(name)


def _usefulness(info: ExchangeInfo) -> tuple[bool, bool]:
    return not info.binding_count, is_default(info.name)


def _reached(
    every: Sequence[ExchangeInfo], first: ExchangeInfo, route: MessageRoute
) -> list[ExchangeInfo]:
    """The other exchanges that the message passes."""
    names = {source for source, _ in route.bindings}
    names |= {b.destination for _, b in route.bindings if b.destination_type == "exchange"}
    return [each for each in every if each.name in names and each.name != first.name]


async def _edges(
    request: PageRequest, drawn: Sequence[ExchangeInfo], route: MessageRoute | None
) -> Paged[Edge]:
    """One page of their bindings. Only the exchanges on it are asked for theirs."""
    places = [
        (info, index)
        for info in drawn
        for index in range(info.binding_count + bool(info.alternate_exchange))
    ]
    paged = request.paged(places, _BINDINGS_A_PAGE)
    asked = list(dict.fromkeys(info for info, _ in paged.items))
    found = await asyncio.gather(*(_edges_of(request, info, route) for info in asked))
    of = dict(zip(asked, found, strict=True))
    edges = [edge for info, index in paged.items for edge in of[info][index : index + 1]]
    return Paged(edges, paged.number, paged.pages, paged.total)


async def _edges_of(
    request: PageRequest, info: ExchangeInfo, route: MessageRoute | None
) -> list[Edge]:
    try:
        bindings = (await request.admin.describe_exchange(info.name)).bindings
    except UnknownTopicError:
        return []
    matched = (
        {repr(each) for source, each in route.bindings if source == info.name} if route else ()
    )
    if route and is_default(info.name):
        matched = {repr(each) for each in bindings if each.destination in route.queues}
    edges = [Edge(info, each, matches=repr(each) in matched) for each in bindings]
    if alternate := alternate_of(info):
        is_taken = route is not None and route.routed and not matched
        edges.append(Edge(info, BindingInfo(alternate, "exchange", "", {}), True, is_taken))
    return edges


async def publish(request: PageRequest) -> Response:
    name, key, headers = request.required("exchange"), request.text("key"), _headers(request)
    # A browser sends each line break of a text area as CR LF.
    body = request.text("body").replace("\r\n", "\n")
    properties = {"content_type": kind} if (kind := request.text("content_type")) else {}
    route = await request.admin.publish(
        name, key, body.encode(errors="replace"), headers=headers, properties=properties
    )
    if not route.routed:
        raise Problem(
            409,
            f"No queue is bound for the key {key!r}, so the message was dropped.",
            hint=f"`{line('show', name, group='exchange')}` lists the bindings.",
        )
    options = _option("--headers", headers) + _option("--properties", properties)
    same = line("publish", name, key, body, options=options, group="exchange")
    reach = f" to {counted(route.queue_count, 'queue')}" if route.queue_count else ""
    if request.is_limited:
        reach = f" to at least {counted(route.queue_count or 1, 'queue')}"
    to = request.url("exchanges", exchange=name, key=key, headers=request.text("headers") or None)
    # An argument cannot hold a zero byte, and a lone dash stands for stdin.
    can_be_typed = "\0" not in key + body and body != "-"
    return request.done(
        f"Published the message{reach}.", to=to, command=same if can_be_typed else None
    )
