"""The ticks of a cron line in a time zone, each found in a bounded number of steps.

cronsim searches only a plain calendar here, where each of its steps moves forward and it gives up
after 50 years. With a zone, it can circle for ever around a change of the clocks. Times are seconds
since the Unix epoch, and a local time is such a time plus the zone's offset.
"""

from __future__ import annotations

from bisect import bisect_left
from datetime import datetime, timedelta, tzinfo
from functools import lru_cache
from typing import Final

from cronsim import CronSim

#: The searches of the calendar for one tick. A line uses them up only if the clocks skip all its
#: times for more than a decade.
SEARCHES_MAX: Final = 64
#: A zone changes its offset at most once in a day, and by no more than a day.
_DAY: Final = 86_400
_SECOND: Final = timedelta(seconds=1)
_EPOCH: Final = datetime.fromisoformat("1970-01-01")


@lru_cache(maxsize=1024)
def tick_after(line: str, zone: tzinfo, second: int) -> int:
    """The first tick after a second; 0: none. Raises CronSimError."""
    search = _fixed_tick if _names_times_of_day(line) else _clock_tick
    return search(line, zone, second)


@lru_cache(maxsize=1024)
def _names_times_of_day(line: str) -> bool:
    """Whether the line means "at 02:30" rather than "every hour".

    Five fields follow the rule of Debian's cron. With six, `0/1` is a usual word for every hour.
    """
    hours, fields = CronSim(line, _EPOCH).hours, line.split()
    has_star = any(field.startswith("*") for field in fields[-5:-3])
    return not has_star and (len(fields) == 5 or len(hours) < 24)


def _fixed_tick(line: str, zone: tzinfo, second: int) -> int:
    """A repeated local time ticks at its first pass, and a skipped one when the clocks jump."""
    if datetime.fromtimestamp(second, zone).fold:
        second = _change(zone, second - _DAY, second) - 1
    local = _match_after(line, second + _offset(zone, second))
    if local is None:
        return 0
    tick = int((_EPOCH + local * _SECOND).replace(tzinfo=zone).timestamp())
    return tick if tick + _offset(zone, tick) == local else _change(zone, tick - _DAY, tick)


def _clock_tick(line: str, zone: tzinfo, second: int) -> int:
    """The line ticks whenever the local clock shows one of its times."""
    earliest = second + 1
    for _ in range(SEARCHES_MAX):
        offset = _offset(zone, earliest)
        local = _match_after(line, earliest + offset - 1)
        if local is None:
            break
        tick = local - offset
        near = min(tick, earliest + _DAY)
        if _offset(zone, near) != offset:
            earliest = _change(zone, earliest, near)
        elif near == tick:
            return tick
        else:
            # No change of the clocks can bring a distant match two days closer.
            earliest = max(near, tick - 2 * _DAY)
    return 0


def _match_after(line: str, local: int) -> int | None:
    found = next(CronSim(line, _EPOCH + local * _SECOND), None)
    return None if found is None else (found - _EPOCH) // _SECOND


def _offset(zone: tzinfo, second: int) -> int:
    return (datetime.fromtimestamp(second, zone).utcoffset() or timedelta()) // _SECOND


def _change(zone: tzinfo, before: int, after: int) -> int:
    """The first second with another offset than `before` has."""
    old = _offset(zone, before)
    return before + bisect_left(range(before, after), True, key=lambda at: _offset(zone, at) != old)
