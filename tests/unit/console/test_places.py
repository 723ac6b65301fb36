"""A place in a form has one meaning in every time zone, or is refused."""

from __future__ import annotations

import pytest

from logd.console.places import partition_numbers, selection_of, spelled
from logd.console.problems import Problem

TEN = 1_793_527_200_000


@pytest.mark.parametrize(
    ("typed", "expected"),
    [
        ("2026-11-01 10:00:00,123", [TEN + 123]),
        ("2026-11-01  10:00:00.123456789 UTC", [TEN + 123]),
        ("2026-11-01T10", [TEN]),
        ("@20261101T100000", [TEN]),
        ("2026-11-01 11:00:00 +0100", [TEN]),
        ("2026-11-01:2026-11-02", [TEN - 36_000_000, TEN + 50_400_000]),
        ("@2026-11-01T10:00:@2026-11-01 10:01", [TEN, TEN + 60_000]),
    ],
)
def test_a_date_always_gets_a_zone(typed, expected):
    text = spelled(typed)
    assert text.count("Z") + text.count("+") == len(expected)
    assert [each.value for each in selection_of(text).bounds()] == expected


@pytest.mark.parametrize(
    "typed",
    [
        "2026-11-01 10:75",
        "2026-11-01 10:00:00:123",
        "2026-11-01 10:00 PM",
        "2026-11-01 10:00 EST",
        "2026-11-01+02:00",
        "@2026-11-01_10:00",
        "@2026-W44-7",
        "10:00",
        "1,5",
    ],
)
def test_what_a_laxer_parser_would_misread_is_refused(typed):
    with pytest.raises(Problem):
        selection_of(spelled(typed))


def test_figures_of_the_pages_are_places():
    typed = ["1,000:2,000", "-1,000", "5 min", "3 min 20 s ago", "-1h:end", "@1700000000", ""]
    meant = ["1000:2000", "-1000", "@-5m", "@-3m20s", "@-1h:end", "@1700000000", ""]
    assert list(map(spelled, typed)) == meant
    with pytest.raises(Problem):
        partition_numbers("1,000", 2_000)
