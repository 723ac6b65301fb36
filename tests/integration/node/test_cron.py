"""The ticks of cron lines in every zone, against a clock that is read minute by minute."""

from __future__ import annotations

from bisect import bisect_right
from datetime import UTC, datetime
from itertools import pairwise
from zoneinfo import ZoneInfo, available_timezones

import pytest
from logd_wire.errors import InvalidRecordError

from logd.queues.schedules import Schedule
from logd.runtime.queues import cron
from logd.runtime.queues.fields import Fields
from logd.runtime.queues.schedules import declaration_of, next_tick, timing_of
from tests.support.flows import schedule

HOUR, DAY = 3_600, 86_400
ZONES = sorted(available_timezones() - {"localtime"})
#: Changes at 02:45, by half an hour, by two hours, at midnight, for Ramadan, and by a whole day.
ODD = [
    *(("Pacific/Chatham", 2026), ("Australia/Lord_Howe", 2026), ("Antarctica/Troll", 2026)),
    *(("America/Santiago", 2026), ("Africa/Casablanca", 2026), ("Pacific/Apia", 2011)),
]


@pytest.fixture
def searches(monkeypatch):
    """The searches of the calendar so far, none of them answered by the cache."""
    made = []

    def counted(line, local, search=cron._match_after):
        made.append(local)
        return search(line, local)

    monkeypatch.setattr(cron, "_match_after", counted)
    monkeypatch.setattr(cron, "tick_after", cron.tick_after.__wrapped__)
    return made


def local(zone, second):
    return int(datetime.fromtimestamp(second, zone).replace(tzinfo=UTC).timestamp())


def days_of_change(zone, year):
    """The starts of the days in UTC on which the clocks change; of one other day if none does."""
    start = int(datetime(year, 1, 1, tzinfo=UTC).timestamp())
    days = range(start, start + 366 * DAY, DAY)
    return [a for a, b in pairwise(days) if local(zone, b) - local(zone, a) != DAY] or [start]


def lines_near(clock):
    """Each line, whether it ticks once for a local time, and the test of a local time."""
    jumps = [(a + 60, b) for (_, a), (_, b) in pairwise(clock) if b - a != 60]
    edges = {at + step for jump in jumps for at in jump for step in (-900, 0, 900)}
    for at in sorted({0, 2 * HOUR + 1_800, *(edge % DAY for edge in edges)}):
        for seconds in ("", "0 "):
            yield f"{seconds}{at // 60 % 60} {at // HOUR} * * *", True, (DAY, at)
    for seconds in ("", "0 "):
        yield f"{seconds}0 * * * *", False, (HOUR, 0)
        yield f"{seconds}50 * * * *", False, (HOUR, 3_000)
    yield "0 30 0/1 * * *", False, (HOUR, 1_800)
    yield "*/60 2 * * *", False, (DAY, 2 * HOUR)


def naive_ticks(clock, is_fixed, period, phase):
    ticks, highest = [], clock[0][1]
    for second, shown in clock[1:]:
        passed = range(highest + 60, shown + 1, 60) if is_fixed else [shown]
        if any(each % period == phase for each in passed):
            ticks.append(second)
        highest = max(highest, shown)
    return ticks


def check_zone(name, year, searches):
    zone = ZoneInfo(name)
    for day in days_of_change(zone, year):
        clock = [(at, local(zone, at)) for at in range(day - 2 * DAY, day + 4 * DAY, 60)]
        changes = [b for (_, x), (b, y) in pairwise(clock) if y - x != 60] or [day]
        near = [changes[0] + 900 * n + step for n in range(-9, 10) for step in (-1, 0)]
        for line, is_fixed, test in lines_near(clock):
            ticks = naive_ticks(clock, is_fixed, *test)
            timing = timing_of(Fields(schedule(cron=line, tz=name)))
            for at in (*ticks[:-1], *near):
                searches.clear()
                assert timing.after(at * 1000) == ticks[bisect_right(ticks, at)] * 1000, (line, at)
                assert len(searches) <= 4
            stopped = Schedule(b"s", 0, ticks[0] * 1000)
            for back in near[1::4]:
                searches.clear()
                index, back_ms = bisect_right(ticks, back), back * 1000 + 1
                missed = next_tick(0, stopped, timing, back_ms, back_ms)
                assert missed[1:] == (ticks[index - 1] * 1000, ticks[index] * 1000), (line, back)
                assert len(searches) <= 30


@pytest.mark.parametrize(("name", "year"), [*ODD, ("Europe/Berlin", 2026), ("UTC", 2026)])
def test_lines_tick_rightly_over_the_changes_of_a_zone(name, year, searches):
    check_zone(name, year, searches)


@pytest.mark.long
@pytest.mark.parametrize("name", ZONES)
def test_lines_tick_rightly_in_every_zone(name, searches):
    check_zone(name, 2026, searches)


def test_a_line_whose_times_the_clocks_always_skip_is_given_up(searches):
    assert cron.tick_after("* 2 * 3 0L", ZoneInfo("Europe/Berlin"), 1_767_225_600) == 0
    assert len(searches) == cron.SEARCHES_MAX


def test_the_latest_tick_of_ten_missed_years_takes_few_searches(searches):
    timing = timing_of(Fields(schedule(cron="* * * * * *", tz="Pacific/Chatham")))
    back_ms = 1_767_225_600_500 + 3_650 * DAY * 1000
    assert timing.latest(1_767_225_600_000, back_ms) == back_ms - 500
    assert len(searches) <= 80


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("0 24 * * *", "hour '24': the number is out of range.*0 to 23"),
        ("0 22-2 * * *", "runs backwards.*22-23,0-2"),
        ("0 9 * * SAT-SUN", "runs backwards.*SAT-7"),
        ("*/0 * * * *", "'0' is no step"),
        ("0 9 * * MON#2/2", "'2' is no step"),
        ("0 9 1, * *", "comma"),
        ("H 9 * * *", "hashed"),
        ("0 9 15W * *", "nearest weekday"),
        ("0 9 L-2 * *", "from the last day"),
        ("0 9 * * 1#6", "1 to 5"),
        ("0 9 * MON *", "month 'MON'.*JAN to DEC"),
        ("0 9 * * * 2035", "none is a year"),
        ("0 0 9 * * * 2035", "7 fields.*year"),
        ("0 0 12 * * ?", r"has a \?"),
        ("CRON_TZ=UTC 0 9 * * *", "time zone"),
        ("0 0 30 2 *", "never fires"),
    ],
)
def test_the_refusal_of_a_line_names_its_cause(line, words):
    with pytest.raises(InvalidRecordError, match=words):
        declaration_of(Fields(schedule(cron=line)))
