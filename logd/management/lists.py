"""Filters, pages and encodes lists, with pauses for the node's other work."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Final, Protocol, TypeVar

from logd.management.calls import Call, RefusalError
from logd.model.name_patterns import compile_name_pattern
from logd.model.rabbitmq_json import JsonObject
from logd.model.vhosts import plain_name
from logd.runtime.pacing import REST_MS, slices

PAGE_SIZE: Final = 100
PAGE_SIZE_MAX: Final = 500
COLUMNS_MAX: Final = 100
#: The time that one request's pattern may take for all names, and between two pauses.
MATCHING_NS_MAX: Final = 1_000_000_000
_MATCHING_NS_AT_ONCE: Final = 500_000
_ENCODED_AT_ONCE: Final = 20


class _Named(Protocol):
    @property
    def name(self) -> str: ...


T = TypeVar("T")
N = TypeVar("N", bound=_Named)


async def select(call: Call, items: Sequence[N]) -> tuple[Sequence[N], JsonObject | None]:
    """The items that the parameters ask for, and the numbers of their page, if it is one."""
    if call.parameters.get("sort", "name") not in ("name", "vhost"):
        raise RefusalError(400, "this list cannot be sorted by that field; leave out `sort`")
    return page_of(call, await filtered(call, items), len(items))


def page_of(call: Call, matching: Sequence[T], total: int) -> tuple[Sequence[T], JsonObject | None]:
    """As `select`, for items that are filtered and sorted."""
    parameters = call.parameters
    if parameters.get("sort_reverse") == "true":
        matching = matching[::-1]
    if "page" not in parameters:
        return matching, None
    size = _number("page_size", parameters.get("page_size", str(PAGE_SIZE)), PAGE_SIZE_MAX)
    count = -(-len(matching) // size)
    page = _number("page", parameters["page"], max(count, 1))
    chosen = matching[(page - 1) * size : page * size]
    return chosen, {
        "filtered_count": len(matching),
        "item_count": len(chosen),
        "page": page,
        "page_count": count,
        "page_size": size,
        "total_count": total,
    }


def _number(name: str, text: str, most: int) -> int:
    if not (re.fullmatch("[0-9]{1,9}", text) and 1 <= int(text) <= most):
        raise RefusalError(400, f"{name} has to be a number from 1 to {most}")
    return int(text)


def _name_filter(call: Call) -> Callable[[str], bool]:
    """As in RabbitMQ, both kinds ignore case."""
    text = call.parameters["name"]
    if call.parameters.get("use_regex") == "true":
        # Without the cache, which keeps the patterns of policies and permissions.
        return compile_name_pattern.__wrapped__("(?i)" + text.removeprefix("(?i)")).matches
    wanted = text.lower()
    return lambda name: wanted in name.lower()


async def filtered(call: Call, items: Sequence[N]) -> Sequence[N]:
    """Timed and not counted, because one pattern takes a thousand times as long as another."""
    if "name" not in call.parameters:
        return items
    matches, clock, found = _name_filter(call), call.clock, []
    spent_ns, resumed_ns = 0, clock.monotonic_ns()
    for item in items:
        if matches(plain_name(item.name)):
            found.append(item)
        if (taken_ns := clock.monotonic_ns() - resumed_ns) > _MATCHING_NS_AT_ONCE:
            if (spent_ns := spent_ns + taken_ns) > MATCHING_NS_MAX:
                raise RefusalError(400, "the pattern in `name` takes too long; use a simpler one")
            await clock.sleep_ms(REST_MS)
            resumed_ns = clock.monotonic_ns()
    return found


def encode_one(call: Call, item: JsonObject) -> bytes:
    return _encoded(_only(_columns(call), item))


async def encode(call: Call, items: Iterable[JsonObject], page: JsonObject | None = None) -> bytes:
    """A bare list, or a page. `items` should be lazy, so that they too are made with pauses."""
    columns, parts = _columns(call), []
    for some in slices(items, _ENCODED_AT_ONCE):
        parts.append(_encoded([_only(columns, each) for each in some])[1:-1])
        await call.clock.sleep_ms(REST_MS)
    listed = b"[%b]" % b",".join(parts)
    return listed if page is None else b'{"items":%b,%b' % (listed, _encoded(page)[1:])


def _encoded(document: object) -> bytes:
    return json.dumps(document, separators=(",", ":")).encode()


def _columns(call: Call) -> list[str]:
    columns = [each for each in call.parameters.get("columns", "").split(",") if each]
    if len(columns) > COLUMNS_MAX:
        raise RefusalError(400, f"`columns` takes at most {COLUMNS_MAX} fields")
    return columns


def _only(columns: Sequence[str], item: JsonObject) -> JsonObject:
    """The fields that `columns` name, such as `message_stats.publish`; all if there are none."""
    if not columns:
        return item
    found = {}
    for name, value in item.items():
        if name in columns:
            found[name] = value
        elif isinstance(value, dict):
            prefix = f"{name}."
            if inner := [each.removeprefix(prefix) for each in columns if each.startswith(prefix)]:
                found[name] = _only(inner, value)
    return found
