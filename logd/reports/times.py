"""Durations, points in time and sizes as people type them at a prompt."""

from __future__ import annotations

import contextlib
import re
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from logd_wire import deferred
from logd_wire.epoch import epoch_ms
from logd_wire.errors import InvalidConfigError

if TYPE_CHECKING:
    from logd.model import units
else:
    units = deferred.module("logd.model.units")

_EPOCH = r"\d{1,16}"
#: A bare number below this is seconds since the epoch, otherwise milliseconds: seconds reach it in
#: the year 5138, milliseconds passed it in 1973.
_SECONDS_MAX = 100_000_000_000


def parse_option_duration_ms(text: str) -> int:
    """Milliseconds of `1h30m`, `10s`, `500ms`, `7d`, rounded. Raises ValueError.

    Unlike a setting, an option needs a unit: its name does not say one.
    """
    if text.rstrip()[-1:].isalpha():
        with contextlib.suppress(InvalidConfigError):
            return units.parse_duration_ms(text, rounded=True)
    raise ValueError(f"{text!r} is not a duration such as 500ms, 10s, 5m, 1h30m or 7d")


def parse_timeout_seconds(text: str) -> float:
    """Seconds of `5`, `0.5`, `5s` or `500ms`: a bare number is seconds. Raises ValueError."""
    try:
        seconds = float(text)
    except ValueError:
        seconds = parse_option_duration_ms(text) / 1000
    if not 0 < seconds < 1e9:
        raise ValueError(f"{text!r} is not a time limit: give seconds, or 500ms, 10s, 5m")
    return seconds


def parse_time_ms(text: str, now_ms: int) -> int:
    """Milliseconds since the epoch of a point in time. Raises ValueError.

    Understood: milliseconds or seconds since the epoch, `now`, `-1h` (that long ago),
    `2026-11-01` and `2026-11-01T10:00:00Z`. Without a zone a date is local time.
    """
    if text == "now":
        return now_ms
    if re.fullmatch(_EPOCH, text):
        number = int(text)
        return number * 1000 if number < _SECONDS_MAX else number
    if text.startswith("-"):
        return now_ms - parse_option_duration_ms(text[1:])
    try:
        return epoch_ms(datetime.fromisoformat(text))
    except (ValueError, OverflowError, OSError):
        raise ValueError(
            f"{text!r} is not a time: give milliseconds since 1970, -1h, now, "
            "2026-11-01 or 2026-11-01T10:00:00Z"
        ) from None


def format_time(timestamp_ms: int) -> str:
    """RFC 3339 in UTC with milliseconds; `-` when there is no time."""
    if timestamp_ms < 0:
        return "-"
    seconds, milliseconds = divmod(timestamp_ms, 1000)
    try:
        moment = datetime.fromtimestamp(seconds, UTC)
    except (ValueError, OverflowError, OSError):
        return str(timestamp_ms)
    return f"{moment:%Y-%m-%dT%H:%M:%S}.{milliseconds:03d}Z"


def format_bytes(size_bytes: float) -> str:
    """`999 B`, `1.5 KiB`, `12.0 MiB`."""
    if size_bytes < 1024:
        return f"{size_bytes:.0f} B"
    for unit in ("KiB", "MiB", "GiB"):
        size_bytes /= 1024
        if size_bytes < 1024:
            return f"{size_bytes:.1f} {unit}"
    return f"{size_bytes / 1024:.1f} TiB"


def format_figure(value: float) -> str:
    """A rate or a count with the digits that matter: `0.25`, `12.3`, `1,234`."""
    if value >= 99.95:
        return f"{value:,.0f}"
    return f"{value:.{1 if value >= 1 else 2}f}".rstrip("0").rstrip(".")


def format_duration(ms: float, parts: int = 2) -> str:
    """`250 ms`, `4.2 s`, `3 min 20 s`: the largest unit, and `parts` units in all."""
    if 0 < ms < 1_000:
        return f"{ms:.0f} ms"
    if ms < 10_000:
        return f"{round(ms / 1_000, 1):g} s"
    units = (("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1))
    seconds, words = round(ms / 1_000), []
    for unit, length in [each for each in units if each[1] <= seconds][:parts]:
        count, seconds = divmod(seconds, length)
        words += [f"{count:,} {unit}"] * bool(count)
    return " ".join(words)
