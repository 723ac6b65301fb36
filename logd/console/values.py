"""A key, value or result as a page shows it: JSON folded and coloured, text, or hex."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from typing import Final

from markupsafe import Markup, escape

from logd.console.formats import clip
from logd.reports.spellings import HEX_BYTES_MAX, hex_rows, stored, text, unescaped

SHOWN_BYTES_MAX: Final = 16 * 1024
RAW_BYTES_MAX: Final = 256 * 1024
#: Indenting grows with the square of the depth.
_DEPTH_MAX: Final = 32
_COLOURED_MAX: Final = 4 * 1024
_LINE: Final = 100
_TOKEN: Final = re.compile(r'("(?:[^"\\]|\\.)*"?)(:)?|([-\w.+]+)')
_JSON_TOKEN: Final = re.compile(r'"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[][{},:]|[-\w.+]+')
_CONTROL: Final = re.compile(r"[\x00-\x08\x0e-\x1a\x1c-\x1f]")


@dataclass(frozen=True, slots=True)
class Shown:
    """A value in one `line`, and in `full` if that says more. `kind` is json, text or binary."""

    kind: str
    line: str
    full: str = ""
    #: Of the whole value, if `full` shows only its beginning.
    clipped_size: int = 0


def raw(value: object) -> Shown:
    """A value as text, with its own white space and escapes."""
    data = stored(value)
    return Shown("text", "", text(data[:RAW_BYTES_MAX]), len(data) * (len(data) > RAW_BYTES_MAX))


def shown(value: object) -> Shown:
    """A value as what it holds."""
    value = stored(value)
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


def indented_json(value: bytes) -> str | None:
    """A JSON object or array with a line for each item; None for anything else."""
    if value.lstrip()[:1] not in (b"{", b"["):
        return None
    try:
        json.loads(value.decode(), parse_int=str)
        return _indented(unescaped(value).decode())
    except (ValueError, RecursionError):
        return None


def _json(value: bytes) -> Shown | None:
    if (full := indented_json(value)) is None:
        return None
    line = clip(re.sub(r"(,?)\n *", lambda found: ", " if found[1] else "", full), _LINE)
    if "\n" not in full:
        return Shown("json", line)
    body = text(full)
    return Shown("json", _coloured(line), _coloured(body) if len(body) <= _COLOURED_MAX else body)


def _indented(source: str) -> str:
    """Valid JSON with other white space. A parser would drop repeated keys and respell numbers."""
    parts, depth = [], 0
    for token in _JSON_TOKEN.findall(source):
        if token in ("{", "[", ","):
            depth += token != ","
            if depth > _DEPTH_MAX:
                raise ValueError("too deep to indent")
            parts.append(f"{token}\n{'  ' * depth}")
        elif token in ("}", "]"):
            depth -= 1
            parts.append(f"\n{'  ' * depth}{token}")
        elif token[0] in "{[":
            parts.append(token[0] + token[-1])
        else:
            parts.append(": " if token == ":" else token)
    return "".join(parts)


def _coloured(source: str) -> Markup:
    parts, end = [], 0
    for found in _TOKEN.finditer(source):
        kind = "key" if found[2] else "string" if found[1] else "literal"
        parts.append(str(escape(source[end : found.start()])))
        parts.append(f'<span class="json-{kind}">{escape(found[0])}</span>')
        end = found.end()
    return Markup("".join(parts)) + source[end:]


def _binary(value: bytes) -> Shown:
    line = value[:16].hex(" ") + " …" * (len(value) > 16)
    return Shown("binary", line, hex_rows(value), len(value) * (len(value) > HEX_BYTES_MAX))
