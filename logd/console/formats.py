"""Numbers, times and users' text as pages show them."""

from __future__ import annotations

import re
import time as clock
from datetime import datetime
from typing import Final

from logd_wire.epoch import epoch_ms
from markupsafe import Markup, escape

from logd.reports.activity import Total
from logd.reports.spellings import text as text  # noqa: PLC0414  (it is one of the filters)
from logd.reports.times import format_bytes, format_duration, format_time

NOTHING: Final = "\N{EN DASH}"


def clip(value: str | bytes, length: int = 120) -> str:
    """The first `length` characters of `value`, and an ellipsis if it has more."""
    start = value[: 4 * length + 4]
    decoded = start.decode(errors="surrogateescape") if isinstance(start, bytes) else start
    return text(decoded[:length]) + "…" * (len(decoded) > length)


def prose(value: str) -> Markup:
    """A sentence whose parts in backticks are code."""
    return Markup(re.sub(r"`([^`]+)`", r"<code>\1</code>", str(escape(text(value)))))


def number(value: float | None) -> str:
    """`1,234`."""
    return NOTHING if value is None else f"{value:,.0f}"


def size(size_bytes: float | None) -> str:
    """`1.5 KiB`."""
    return NOTHING if size_bytes is None or size_bytes < 0 else format_bytes(size_bytes)


def rate(per_second: float | None) -> str:
    """`12.3/s`."""
    if per_second is None:
        return NOTHING
    return f"{per_second:,.{int(0 < abs(per_second) < 100)}f}/s"


def total(summed: Total, unit: str = "") -> str:
    """A number or a rate, with `≥` if it leaves something out."""
    shown = rate(summed.value) if unit == "/s" else number(summed.value)
    return shown if summed.is_whole or summed.value is None else f"≥ {shown}"


def is_prose(words: str) -> bool:
    """Whether a text begins with a plain word. A capital would falsify a command or a name."""
    return bool(re.match(r"(?!logd\b)[A-Za-z]+,? ", words))


def duration(ms: float | None, parts: int = 2) -> str:
    """`250 ms`, `4.2 s`, `3 min 20 s`: the largest unit, and `parts` units in all."""
    return NOTHING if ms is None or ms < 0 else format_duration(ms, parts)


def _ms(moment: float | datetime | None) -> int:
    if isinstance(moment, datetime):
        return epoch_ms(moment)
    return -1 if moment is None else round(moment)


def _time_element(ms: int, shown: str) -> Markup:
    exact = format_time(ms)
    return Markup('<time datetime="{0}" title="{0}">{1}</time>').format(exact, shown)


def time(moment: float | datetime | None) -> str:
    """A point in time in UTC, from milliseconds since the epoch or a datetime."""
    if (ms := _ms(moment)) < 0:
        return NOTHING
    return _time_element(ms, format_time(ms).replace("T", " ").partition(".")[0])


def ago(moment: float | datetime | None) -> str:
    """`3 min ago`, `in 5 s`."""
    if (ms := _ms(moment)) < 0:
        return NOTHING
    seconds = round(clock.time() - ms / 1_000)
    length = duration(abs(seconds) * 1_000, parts=1)
    words = f"{length} ago" if seconds > 0 else f"in {length}"
    return _time_element(ms, words if seconds else "now")
