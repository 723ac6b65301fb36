"""Where `logd group seek --to` goes.

    start | end | @TIME       the first record, the end, the first record at or after a time
    N                         that offset
    +N | -N                   so many records forward or back from what is committed

or the committed offsets of another group, or a file of lines `TOPIC PARTITION OFFSET`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from logd_wire.platform.clock import wall_ms

from logd.cli.exits import UsageProblem
from logd.cli.input.text_files import NotText, read_text
from logd.reports.places import parse_group_place

if TYPE_CHECKING:
    from logd_client import TopicPartition

_COLUMNS = ("topic", "partition", "offset")
_ROW = re.compile(r"\S+ \d{1,19} \d{1,19}")


def parse_place(text: str) -> dict[str, Any]:
    """The `place` of `group_seek.move`. Raises UsageProblem."""
    try:
        return parse_group_place(text, wall_ms())
    except ValueError as error:
        raise UsageProblem(f"--to: {error}") from None


def read_offsets(path: str, group_id: str = "") -> dict[TopicPartition, int]:
    """Offsets of a file, `TOPIC PARTITION OFFSET` a line or the output of `group lag`; `-` is
    stdin. Raises UsageProblem that names the line."""
    from logd.cli.input.saved_lag import saved_offsets

    try:
        lines = read_text("/dev/stdin" if path == "-" else path).splitlines()
    except OSError as error:
        raise UsageProblem(f"--to-file {path}: {error.strerror or error}") from None
    except NotText as error:
        raise UsageProblem(f"--to-file {path}: {error}") from None
    name = "stdin" if path == "-" else path
    saved = saved_offsets(lines, name, group_id)
    return parse_offsets(lines, name) if saved is None else saved


def parse_offsets(lines: Iterable[str], path: str) -> dict[TopicPartition, int]:
    """The same of lines. Empty ones and comments are skipped; a header gives the column order."""
    from logd_client import TopicPartition

    found: dict[TopicPartition, int] = {}
    columns = list(_COLUMNS)
    for number, line in enumerate(lines, 1):
        cells = _cells(line)
        if not cells or cells[0].startswith(("#", "sep=")):
            continue
        titles = [cell.lower() for cell in cells]
        if "offset" not in titles:
            # The preview of a seek has its offsets under AFTER.
            titles = ["offset" if title == "after" else title for title in titles]
        if all(titles.count(name) == 1 for name in _COLUMNS):
            columns = titles
            continue
        row = dict(zip(columns, cells, strict=False))
        topic, index, offset = (row.get(name, "") for name in _COLUMNS)
        fits = len(cells) >= len(columns) and not any(cells[len(columns) :])
        if not (fits and _ROW.fullmatch(f"{topic} {index} {offset}")):
            raise UsageProblem(
                f"{path}, line {number}: write {' '.join(columns).upper()}, with partition and "
                f"offset in plain digits, not {line[:60]!r}; a line that begins with # is skipped"
            )
        partition = TopicPartition(topic, int(index))
        if partition in found:
            raise UsageProblem(f"{path}, line {number}: {topic} {index} is there twice")
        found[partition] = int(offset)
    return found


def _cells(line: str) -> list[str]:
    """The fields of a line. It has one kind of separator, so `orders 1,234` is no valid row."""
    separator = next((each for each in ";|," if each in line), None)
    cells = [cell.strip().strip("\"'") for cell in line.split(separator)]
    return cells if any(cells) else []
