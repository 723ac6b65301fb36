"""The layout of bindings in three columns: exchanges, keys, and destinations.

Each binding has a row of its own, so no two labels overlap, and cycles need no care.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final, NamedTuple

from logd_client.exchange_values import BindingInfo, ExchangeInfo

_ROW: Final = 36
#: A box and the room below it.
_BOX: Final = 56
_MARGIN: Final = 30


class Edge(NamedTuple):
    """A binding, or the way to an alternate exchange."""

    source: ExchangeInfo
    binding: BindingInfo
    is_alternate: bool = False
    #: Whether the message that is tried follows it.
    matches: bool = False

    @property
    def target(self) -> tuple[str, str]:
        return self.binding.destination_type, self.binding.destination

    @property
    def label(self) -> str:
        """What a message needs to follow it."""
        routing = self.source.delayed_type or self.source.type
        if self.is_alternate:
            return "anything else"
        if routing == "fanout":
            return "any message"
        if routing == "headers":
            pairs = self.binding.arguments.items()
            return " ".join(f"{k}={json.dumps(v, ensure_ascii=False)}" for k, v in pairs) or "any"
        return self.binding.routing_key or '""'


class Drawing(NamedTuple):
    """The vertical middle of each part."""

    height: int
    rows: list[tuple[Edge, int]]
    sources: dict[ExchangeInfo, int]
    targets: dict[tuple[str, str], int]


def draw(edges: Sequence[Edge]) -> Drawing:
    """`edges` of one exchange are adjacent."""
    rows: list[tuple[Edge, int]] = []
    by_source: dict[ExchangeInfo, list[int]] = {}
    by_target: dict[tuple[str, str], list[int]] = {}
    for edge in edges:
        is_same = edge.source in by_source and edge.target == rows[-1][0].target
        y = rows[-1][1] + (_ROW if is_same else _BOX) if rows else _MARGIN
        rows.append((edge, y))
        by_source.setdefault(edge.source, []).append(y)
        by_target.setdefault(edge.target, []).append(y)
    sources = {source: _middle(ys) for source, ys in by_source.items()}
    targets, lowest = {}, _MARGIN - _BOX
    for target in sorted(by_target, key=lambda each: _middle(by_target[each])):
        targets[target] = lowest = max(_middle(by_target[target]), lowest + _BOX)
    return Drawing(max([lowest, *(y for _, y in rows)]) + _MARGIN, rows, sources, targets)


def _middle(ys: Sequence[int]) -> int:
    return sum(ys) // len(ys)
