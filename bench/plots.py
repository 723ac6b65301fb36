"""A bar chart as SVG."""

from __future__ import annotations

from collections.abc import Sequence
from html import escape

from bench.sheet import two_digits

_WIDTH = 900
_LABEL_WIDTH = 330
_ROW = 24
_OWN_COLOUR, _PEER_COLOUR = "#1f5fae", "#59636e"
_OWN = "logd"


def bars(title: str, rows: Sequence[tuple[str, float, float, float]]) -> str:
    """A bar for each (label, value, least, most), with a line from the least to the most."""
    top = max((most for *_, most in rows), default=0) or 1
    scale = (_WIDTH - _LABEL_WIDTH - 110) / top
    parts = [_begin(title, _ROW * len(rows) + 30)]
    for at, (label, value, least, most) in enumerate(rows):
        y, colour = 30 + at * _ROW, _OWN_COLOUR if label.startswith(_OWN) else _PEER_COLOUR
        end = _LABEL_WIDTH + value * scale
        left, right = (_LABEL_WIDTH + edge * scale for edge in (least, most))
        parts.append(
            f"<text x='{_LABEL_WIDTH - 8}' y='{y + 12}' text-anchor='end'>{escape(label)}</text>"
            f"<rect x='{_LABEL_WIDTH}' y='{y}' width='{end - _LABEL_WIDTH:.1f}' height='16' "
            f"fill='{colour}'/>"
            f"<line x1='{left:.1f}' x2='{right:.1f}' y1='{y + 8}' y2='{y + 8}' stroke='#111'/>"
            f"<text x='{max(end, right) + 6:.1f}' y='{y + 12}'>{two_digits(value)}</text>"
        )
    return "".join(parts) + "</svg>"


def _begin(title: str, height: int) -> str:
    return (
        f"<svg viewBox='0 0 {_WIDTH} {height}' width='{_WIDTH}' role='img' "
        "style='background:#fff' "
        "font-family='system-ui, sans-serif' font-size='12' xmlns='http://www.w3.org/2000/svg'>"
        f"<title>{escape(title)}</title>"
        f"<text x='8' y='16' font-weight='bold'>{escape(title)}</text>"
    )
