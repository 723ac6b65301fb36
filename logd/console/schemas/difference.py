"""A schema's text as pages lay it out, and the lines in which two texts differ."""

from __future__ import annotations

from collections.abc import Iterator
from difflib import SequenceMatcher
from typing import Final, NamedTuple

from logd.console.values import indented_json

#: Matching takes cubic time at worst. A longer change shows as one block out and one block in.
_MATCHED_LINES_MAX: Final = 2_000
_CONTEXT_LINES: Final = 3


class Line(NamedTuple):
    """A line of a difference. `kind` is same, removed, added, or gap for those left out."""

    kind: str
    text: str


def laid_out(text: str) -> str:
    """JSON indented, since registries store it on one line; other text as it is."""
    return indented_json(text.encode(errors="backslashreplace")) or text


def difference(old_text: str, new_text: str) -> list[Line]:
    """The changed lines, each run with the lines around it. Empty if the texts are equal."""
    old, new = old_text.splitlines(), new_text.splitlines()
    if old == new:
        return []
    start = _common(old, new)
    end = _common(old[start:][::-1], new[start:][::-1])
    return [
        *_unchanged(old[:start], before=0, behind=_CONTEXT_LINES),
        *_changed(old[start : len(old) - end], new[start : len(new) - end]),
        *_unchanged(old[len(old) - end :], before=_CONTEXT_LINES, behind=0),
    ]


def _common(old: list[str], new: list[str]) -> int:
    pairs = enumerate(zip(old, new, strict=False))
    return next((at for at, (one, other) in pairs if one != other), min(len(old), len(new)))


def _changed(old: list[str], new: list[str]) -> Iterator[Line]:
    runs: list[tuple[str, int, int, int, int]] = [("replace", 0, len(old), 0, len(new))]
    if max(len(old), len(new)) <= _MATCHED_LINES_MAX:
        runs = list(SequenceMatcher(None, old, new).get_opcodes())
    for tag, old_start, old_end, new_start, new_end in runs:
        if tag == "equal":
            same = old[old_start:old_end]
            yield from _unchanged(same, before=_CONTEXT_LINES, behind=_CONTEXT_LINES)
        else:
            yield from (Line("removed", each) for each in old[old_start:old_end])
            yield from (Line("added", each) for each in new[new_start:new_end])


def _unchanged(texts: list[str], *, before: int, behind: int) -> list[Line]:
    """The first `before` and the last `behind` lines, with a gap for those between."""
    lines = [Line("same", each) for each in texts]
    if (left_out := len(lines) - before - behind) > 1:
        lines[before : before + left_out] = [Line("gap", f"{left_out:,} unchanged lines")]
    return lines
