"""Line charts as SVG.

Labels are placed in percent and only the lines are stretched, so text keeps its size at any width.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from logd_wire.words import printable
from markupsafe import Markup

from logd.reports.history import Series
from logd.reports.times import format_figure

#: The extent of the coordinates in which lines are drawn.
_WIDTH: Final = 1000
_HEIGHT: Final = 200
#: Points further apart are not joined: nothing is known of the time between them.
_GAP_MS: Final = 90_000
_SPAN_S_MIN: Final = 30
#: Up to which length of the time axis its labels have which distance, in seconds.
_SPANS: Final = (
    (40, 10),
    (80, 20),
    (120, 30),
    (240, 60),
    (480, 120),
    (900, 300),
    (1800, 600),
    (3600, 900),
)
_SPARK_POINTS: Final = 40

_Run = list[tuple[float, float]]


def chart(title: str, lines: Mapping[str, Series], unit: str = "") -> Markup:
    """A figure of up to four series, with axes, a legend, and its figures in words."""
    known = {name: [v for _, v in line if v is not None] for name, line in lines.items()}
    legend = Markup().join(
        Markup('<li class="chart-{}"><span>{}</span> <b>{}</b></li>').format(
            number, printable(name), _newest(line, unit)
        )
        for number, (name, line) in enumerate(lines.items(), 1)
    )
    caption = Markup(
        '<figcaption><span class="chart-title">{}</span><ul class="chart-legend">{}</ul>'
        "</figcaption>"
    ).format(printable(title), legend)
    if all(len(values) < 2 for values in known.values()):
        words = "Collecting samples. The chart begins in a few seconds."
        if any(len(line) > 2 for line in lines.values()):
            words = "No figure is known yet."
        body = Markup('<p class="chart-empty">{}</p>').format(words)
    else:
        summary = " ".join(_in_words(name, values, unit) for name, values in known.items())
        top = max(max(values, default=0) for values in known.values())
        body = _plot(printable(f"{title}. {summary}"), list(lines.values()), top)
    return Markup('<figure class="chart">{}{}</figure>').format(caption, body)


def sparkline(line: Series) -> Markup:
    """The newest points as a small line without axes. The figure beside it is its text."""
    line = line[-_SPARK_POINTS:]
    values = [value for _, value in line if value is not None]
    drawn = Markup('<path class="chart-wait" d="M0 {0}H{1}"/>').format(_HEIGHT, _WIDTH)
    if len(values) > 1:
        end_ms = line[-1][0]
        drawn = _paths(line, end_ms, end_ms - line[0][0], max(values) or 1, filled=True)
    return Markup(
        '<svg class="sparkline chart-{}" viewBox="0 0 {} {}" preserveAspectRatio="none"'
        ' aria-hidden="true">{}</svg>'
    ).format(1 if any(values) else 0, _WIDTH, _HEIGHT, drawn)


def _newest(line: Series, unit: str) -> str:
    value = line[-1][1] if line else None
    return "\N{EN DASH}" if value is None else format_figure(value) + unit


def _in_words(name: str, values: list[float], unit: str) -> str:
    if not values:
        return f"{name}: not known."
    newest, low, high = (format_figure(v) + unit for v in (values[-1], min(values), max(values)))
    return f"{name}: {newest} at last, between {low} and {high}."


def _plot(label: str, lines: list[Series], highest: float) -> Markup:
    end_ms = max(line[-1][0] for line in lines if line)
    covered_s = (end_ms - min(line[0][0] for line in lines if line)) / 1000
    span_s = max(math.ceil(covered_s), _SPAN_S_MIN)
    _, every_s = next((each for each in _SPANS if each[0] >= span_s), _SPANS[-1])
    step = _round_step(highest)
    steps = max(math.ceil(highest / step), 2)
    largest = max(lines, key=lambda line: sum(value or 0 for _, value in line))
    drawn = Markup().join(
        Markup('<g class="chart-{}">{}</g>').format(
            number, _paths(line, end_ms, span_s * 1000, step * steps, filled=line is largest)
        )
        for number, line in reversed(list(enumerate(lines, 1)))
    )
    return Markup(
        '<div class="chart-plot"><svg role="img" aria-label="{}">{}{}'
        '<svg viewBox="0 0 {} {}" preserveAspectRatio="none">{}</svg></svg></div>'
    ).format(
        label,
        Markup().join(_value_axis(step, steps)),
        Markup().join(_time_axis(end_ms, span_s, every_s)),
        _WIDTH,
        _HEIGHT,
        drawn,
    )


def _round_step(highest: float) -> float:
    """1, 2 or 5 times a power of ten, of which at most four reach `highest`."""
    if highest <= 0:
        return 1
    power = 10.0 ** math.floor(math.log10(max(highest, 0.04) / 4))
    return next(power * each for each in (1, 2, 5, 10, 20) if power * each * 4 >= highest)


def _value_axis(step: float, steps: int) -> Iterator[Markup]:
    for number in range(steps + 1):
        yield Markup(
            '<line x2="100%" y1="{0:.1f}%" y2="{0:.1f}%"/>'
            '<text x="-8" y="{0:.1f}%" dy="4" text-anchor="end">{1}</text>'
        ).format(100 - 100 * number / steps, _short(number * step))


def _time_axis(end_ms: int, span_s: int, every_s: int) -> Iterator[Markup]:
    """Round times of day in UTC, without those whose label would cross an end of the axis."""
    begin_s = end_ms / 1000 - span_s
    pattern = "%H:%M:%S" if every_s < 60 else "%H:%M"
    for at_s in range(math.ceil(begin_s / every_s) * every_s, end_ms // 1000 + 1, every_s):
        percent = 100 * (at_s - begin_s) / span_s
        if percent <= 92:
            yield Markup(
                '<line x1="{0:.1f}%" x2="{0:.1f}%" y2="100%"/>'
                '<text x="{0:.1f}%" y="100%" dy="18" text-anchor="middle">{1}</text>'
            ).format(percent, time.strftime(pattern, time.gmtime(at_s)))


def _short(value: float) -> str:
    for size, suffix in ((1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k")):
        if value >= size:
            return f"{value / size:.3g}{suffix}"
    return f"{value:.3g}"


def _paths(line: Series, end_ms: int, span_ms: int, top: float, *, filled: bool) -> Markup:
    def place(at_ms: int, value: float) -> tuple[float, float]:
        return _WIDTH * (1 - (end_ms - at_ms) / span_ms), _HEIGHT * (1 - value / top)

    strokes, areas = [], []
    for run in _runs(line, place):
        # A single point is drawn as a line of no length, which has round ends.
        points = "L".join(f"{x:.0f} {y:.0f}" for x, y in (run if len(run) > 1 else run * 2))
        strokes.append(f"M{points}")
        areas.append(f"M{points}V{_HEIGHT}H{run[0][0]:.0f}Z")
    area = Markup('<path class="chart-area" d="{}"/>').format("".join(areas) if filled else "")
    return area + Markup('<path class="chart-line" d="{}"/>').format("".join(strokes))


def _runs(line: Series, place: Callable[[int, float], tuple[float, float]]) -> list[_Run]:
    """The stretches without a gap."""
    runs: list[_Run] = []
    last_ms = None
    for at_ms, value in line:
        if value is None:
            last_ms = None
            continue
        if last_ms is None or at_ms - last_ms > _GAP_MS:
            runs.append([])
        runs[-1].append(place(at_ms, value))
        last_ms = at_ms
    return runs
