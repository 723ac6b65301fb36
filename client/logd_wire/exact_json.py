"""JSON that is passed on: each number keeps the digits it was written with."""

from __future__ import annotations

import json
import math
import os
import re
from collections import Counter
from typing import Any, Final

#: The encoder writes no raw text, so such numbers pass it as strings with this mark.
_MARK: Final = os.urandom(16).hex()


class Digits:
    """A number that a float would round or spell differently."""

    def __init__(self, text: str) -> None:
        self.text = text

    def __repr__(self) -> str:
        return self.text


def number(text: str) -> float | Digits:
    """A `parse_float` that loses nothing."""
    value = float(text)
    return value if repr(value) == text else Digits(text)


def unique_members(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """An `object_pairs_hook` that raises ValueError where `dict` would drop a value."""
    if len(members := dict(pairs)) < len(pairs):
        name = Counter(name for name, _ in pairs).most_common(1)[0][0]
        raise ValueError(f"the field {name[:40]!r} is given twice")
    return members


def _number_or_infinity(text: str) -> float | Digits:
    return value if math.isinf(value := float(text)) else number(text)


def loads(data: str | bytes) -> Any:
    """Like `json.loads`. Only `dumps` can write the result."""
    return json.loads(data, parse_float=_number_or_infinity)


def dumps(value: object, **options: Any) -> str:
    """Like `json.dumps`."""
    return unmarked(json.dumps(value, default=marked, **options))


def marked(value: object) -> str:
    """The `default` of an encoder whose output then passes `unmarked`."""
    if not isinstance(value, Digits):
        raise TypeError(f"a {type(value).__name__} is not JSON")
    return _MARK + value.text


def unmarked(text: str) -> str:
    return re.sub(f'"{_MARK}([^"]*)"', r"\1", text) if _MARK in text else text
