"""Numbers, durations and sizes that a visitor has copied from a page into a form."""

from __future__ import annotations

import re
from typing import Final

_NUMBER: Final = r"(?:[1-9][0-9]{0,2}(?:,[0-9]{3})+|[0-9]+)(?:\.[0-9]+)?"
_UNIT: Final = r"(?:ms|min|[smhdw]|[KMGT]?i?B)"
_PRINTED: Final = re.compile(rf"[+-]?{_NUMBER}(?: ?{_UNIT}(?: ?{_NUMBER} ?{_UNIT})*)?")
_PRINTED_LENGTH_MAX: Final = 100


def plain(text: str) -> str:
    """`1,000` as `1000`, and `3 min 20 s` as `3m20s`. Other text stays as it is, `1,5` too."""
    text = text.strip()
    if len(text) > _PRINTED_LENGTH_MAX or not _PRINTED.fullmatch(text):
        return text
    text = text.replace(",", "").replace(" ", "").replace("min", "m")
    if size := re.fullmatch(r"([0-9]+\.[0-9]+)([KMGT])iB", text):
        # Pages round sizes, and a setting refuses parts of a byte.
        return str(round(float(size[1]) * 1024 ** ("KMGT".index(size[2]) + 1)))
    return text
