"""A key, value or result as a page shows it: JSON folded and coloured, text, or hex."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from markupsafe import Markup, escape

from logd.console.formats import clip, text
from logd.reports import exact_json

SHOWN_BYTES_MAX: Final = 16 * 1024
_HEX_BYTES_MAX: Final = 1024
_COLOURED_MAX: Final = 4 * 1024
_LINE: Final = 100
_TOKEN: Final = re.compile(r'("(?:[^"\\]|\\.)*"?)(:)?|([-\w.+]+)')
_CONTROL: Final = re.compile(r"[\x00-\x08\x0e-\x1a\x1c-\x1f]")


@dataclass(frozen=True, slots=True)
class Shown:
    """A value in one `line`, and in `full` if that says more. `kind` is json, text or binary."""

    kind: str
    line: str
    full: str = ""
    #: Of the whole value, if `full` shows only its beginning.
    clipped_size: int = 0


def shown(value: object) -> Shown:
    """Bytes and text are shown as what they hold, and anything else as JSON."""
    if isinstance(value, str):
        value = value.encode(errors="backslashreplace")
    if not isinstance(value, bytes):
        try:
            value = exact_json.dumps(value, ensure_ascii=False).encode(errors="backslashreplace")
        except (TypeError, ValueError, RecursionError):
            value = repr(value).encode(errors="backslashreplace")
    if len(value) <= SHOWN_BYTES_MAX and (found := _json(value)):
        return found
    start = value[:SHOWN_BYTES_MAX]
    clipped = len(value) if len(start) < len(value) else 0
    decoded = start.decode(errors="surrogateescape")
    if _is_binary(decoded):
        return _binary(value)
    line = clip(decoded.replace("\n", " "), _LINE)
    more = len(decoded) > _LINE or "\n" in decoded
    return Shown("text", line, text(decoded) if more else "", clipped)


def _is_binary(decoded: str) -> bool:
    """Text with a few stray bytes is easier to read as text."""
    if decoded.isprintable():
        return False
    sample = decoded[:256]
    stray = sum("\udc80" <= each <= "\udcff" for each in sample) + len(_CONTROL.findall(sample))
    return stray * 5 > len(sample)


def _json(value: bytes) -> Shown | None:
    if value.lstrip()[:1] not in (b"{", b"["):
        return None
    try:
        parsed = exact_json.loads(value.decode())
        # Indenting grows with the square of the depth.
        if value.count(b"[") + value.count(b"{") > 64 and _deeper_than(parsed, 32):
            return None
        full = exact_json.dumps(parsed, ensure_ascii=False, indent=2)
    except (ValueError, RecursionError):
        return None
    line = clip(re.sub(r"(,?)\n *", lambda found: ", " if found[1] else "", full), _LINE)
    if not parsed:
        return Shown("json", line)
    body = text(full)
    return Shown("json", _coloured(line), _coloured(body) if len(body) <= _COLOURED_MAX else body)


def _deeper_than(value: object, depth: int) -> bool:
    if not isinstance(value, dict | list):
        return False
    inner = value.values() if isinstance(value, dict) else value
    return depth == 0 or any(_deeper_than(each, depth - 1) for each in inner)


def _coloured(source: str) -> Markup:
    parts, end = [], 0
    for found in _TOKEN.finditer(source):
        kind = "key" if found[2] else "string" if found[1] else "literal"
        parts.append(str(escape(source[end : found.start()])))
        parts.append(f'<span class="json-{kind}">{escape(found[0])}</span>')
        end = found.end()
    return Markup("".join(parts)) + source[end:]


def _binary(value: bytes) -> Shown:
    rows = []
    for start in range(0, min(len(value), _HEX_BYTES_MAX), 16):
        row = value[start : start + 16]
        letters = "".join(chr(byte) if 32 <= byte < 127 else "." for byte in row)
        rows.append(f"{start:04x}  {row.hex(' '):47}  {letters}")
    line = value[:16].hex(" ") + " …" * (len(value) > 16)
    return Shown("binary", line, "\n".join(rows), len(value) * (len(value) > _HEX_BYTES_MAX))
