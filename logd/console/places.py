"""Places in a log and partition numbers, as visitors type them into forms."""

from __future__ import annotations

import re
import time
from typing import Final

from logd.console.web import Problem
from logd.reports.places import Selection, parse_selection

_PLACES: Final = "Give an offset, start, end, a time such as -1h, or one such as 2026-11-01 10:00."
#: Parsing takes the square of the length, on the loop that all visitors share.
_PLACE_CHARACTERS_MAX: Final = 100
_PARTITIONS_CHARACTERS_MAX: Final = 4_000
_DATE: Final = r"(\d{4}-\d\d-\d\d)(?:[T ](\d\d:[\d:.]+))?(?: ?UTC)?"


def now_ms() -> int:
    return time.time_ns() // 10**6


def spelled(text: str) -> str:
    """A place as the command line spells it. A form needs no `@` before a time, and its dates are
    in UTC, like those on the pages. Raises Problem."""
    text = text.strip()
    if len(text) > _PLACE_CHARACTERS_MAX:
        raise Problem(400, f"{text[:40]}… is too long for a place in a log", hint=_PLACES)
    if date := re.fullmatch(_DATE, text.removeprefix("@")):
        return f"@{date[1]}T{date[2] or '00:00'}Z"
    if re.fullmatch(r"now|-[\d.]+[a-z][\da-z.]*|\d{4}-\d\d-\d\d[T ].*", text):
        return f"@{text}"
    return text


def selection_of(text: str) -> Selection:
    """The meaning of a place that is `spelled`. Raises Problem."""
    try:
        selection = parse_selection(text, now_ms())
    except (ValueError, OverflowError):
        selection = None
    if selection is None or any(abs(bound.value) >= 2**62 for bound in selection.bounds()):
        raise Problem(400, f"{text[:80]} is no place in a log", hint=_PLACES)
    return selection


def partition_numbers(text: str, count: int) -> list[int] | None:
    """The numbers of `0,2,5-9` in a topic of `count` partitions; None: all. Raises Problem."""
    if not text.strip():
        return None
    if len(text) > _PARTITIONS_CHARACTERS_MAX:
        raise Problem(400, "The list of partitions is too long", hint="Write ranges such as 0-3.")
    numbers: set[int] = set()
    for part in set(text.split(",")):
        found = re.fullmatch(r" *([0-9]{1,9})(?:-([0-9]{1,9}))? *", part)
        span = range(int(found[1]), int(found[2] or found[1]) + 1) if found else range(0)
        if not span or span.stop > count:
            raise Problem(
                400,
                f"{part[:80]} is no partition of this topic",
                hint=f"It has 0 to {count - 1}. Write a list such as 0,2 or a range such as 0-3.",
            )
        numbers.update(span)
    return sorted(numbers)


def partition_options(numbers: list[int] | None) -> tuple[str, ...]:
    """The option of a command that chooses these partitions."""
    return () if numbers is None else ("-p", ",".join(map(str, numbers)))
