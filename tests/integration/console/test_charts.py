"""The ring of one hour, rates from counters, and the charts that show them."""

from __future__ import annotations

import re

import pytest

from logd.console.charts import chart, sparkline
from logd.reports.history import DENSE_POINTS, NAMES_MAX, SPAN_MS, STEP_MS, Ring, Slopes
from tests.support.console import HOSTILE, assert_inert, tags_of, text_of


def test_the_ring_keeps_one_hour_and_each_value_at_its_time():
    ring = Ring()
    for second in range(0, 7_200, 2):
        ring.add(second * 1000, {"busy": second, "idle": 0, "late": second * (second > 7_000)})
        assert len(ring.series("idle")) <= DENSE_POINTS + SPAN_MS // STEP_MS
    busy = ring.series("busy")
    assert all(at_ms == value * 1000 for at_ms, value in busy)
    assert busy[-1][0] == 7_198_000
    assert SPAN_MS - STEP_MS <= busy[-1][0] - busy[0][0] <= SPAN_MS
    assert ring.series("idle") == [(at_ms, 0) for at_ms, _ in busy]
    assert ring.series("late") == [(at_ms, value * (value > 7_000)) for at_ms, value in busy]


def test_the_ring_bounds_its_names_and_forgets_those_that_are_gone():
    ring, names = Ring(), [str(number) for number in range(NAMES_MAX + 1)]
    ring.add(1_000, dict.fromkeys(names, 1))
    assert sum(bool(ring.series(name)) for name in names) == NAMES_MAX
    ring.add(2_000, {names[-1]: 2})
    assert (ring.series("0"), ring.series(names[-1])) == ([], [(1_000, None), (2_000, 2)])
    ring.add(500, {names[-1]: 3})
    assert ring.series(names[-1]) == [(500, 3)], "the clock was set back"


def test_a_rate_covers_its_window_and_starts_over_with_its_counter():
    slopes = Slopes(10_000)
    totals = [0, 20, 20, 20, 20, 20, 20, None, 4, 10]
    rates = [slopes.add(2_000 * n, {"t": total})["t"] for n, total in enumerate(totals)]
    assert rates == [None, 10, 5, pytest.approx(10 / 3), 2.5, 2, 0, None, None, 3]


@pytest.mark.parametrize(
    ("highest", "labels"),
    [(0, "0 1 2"), (0.3, "0 0.1 0.2 0.3"), (7, "0 2 4 6 8"), (13_000, "0 5k 10k 15k")],
)
def test_the_axis_has_round_figures_that_reach_the_highest(highest, labels):
    drawn = chart("Rate", {"t": [(0, 0), (50_000, highest)]}, "/s")
    assert " ".join(re.findall(r'text-anchor="end">([^<]*)', drawn)) == labels
    assert re.findall(r'text-anchor="middle">([^<]*)', drawn)[:2] == ["00:00:00", "00:00:20"]


def test_a_chart_has_words_and_gaps_and_keeps_names_as_text():
    line = [(0, 1), (10_000, 4), (20_000, None), (30_000, 2), (170_000, 2), (180_000, 3)]
    drawn = chart(HOSTILE, {HOSTILE: line}, "/s")
    assert_inert(str(drawn))
    assert "3/s at last, between 1/s and 4/s" in tags_of(drawn, "svg")[0]["aria-label"]
    assert tags_of(drawn, "path")[-1]["d"] == "M0 150L56 0M167 100L167 100M944 100L1000 50"


@pytest.mark.parametrize("line", [[], [(0, None)], [(0, 5)]])
def test_few_samples_give_words_in_place_of_a_line(line):
    assert "Collecting samples" in text_of(chart("Rate", {"t": line}))
    assert "chart-wait" in sparkline(line)
