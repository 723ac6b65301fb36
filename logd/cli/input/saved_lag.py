"""The committed offsets in the saved output of `logd group lag`: a table or JSON."""

from __future__ import annotations

import csv
import json
import re
from collections.abc import Iterator, Sequence
from typing import Any

from logd_client import TopicPartition
from logd_wire.words import printable

from logd.cli.exits import UsageProblem

_COLUMNS = ("topic", "partition", "committed")
#: Where a row is in its file, and its cells by column.
_Row = tuple[str, dict[str, Any]]


def saved_offsets(
    lines: Sequence[str], path: str, group_id: str
) -> dict[TopicPartition, int] | None:
    """Those of the only group in `lines`, or else of `group_id`. None: it is another kind of file.

    Raises UsageProblem.
    """
    numbered = [it for it in enumerate(lines, 1) if not re.match(r"\s*(#|sep=|$)", it[1])]
    first = numbered[0][1].lower() if numbered else ""
    titles = set(re.findall(r"\w+", first))
    if re.match(r"\s*\[\s*($|[]{])", first):
        rows = _json_rows("\n".join(lines), path)
    elif titles.issuperset(_COLUMNS) and titles.isdisjoint({"offset", "after"}):
        rows = list(_table_rows(numbered, path))
    else:
        return None
    groups = _by_group(rows)
    if len(groups) > 1 and group_id not in groups:
        raise UsageProblem(
            f"{path} has {len(groups)} groups, and {printable(group_id)} is not among them; "
            "save one with `logd group lag GROUP`"
        )
    return groups[group_id] if len(groups) > 1 else next(iter(groups.values()), {})


def _json_rows(text: str, path: str) -> list[_Row]:
    try:
        return [(f"{path}, item {n}", dict(each)) for n, each in enumerate(json.loads(text), 1)]
    except (ValueError, TypeError, RecursionError) as error:
        raise UsageProblem(f"{path} is not the JSON of `logd group lag`: {error}") from None


def _table_rows(numbered: Sequence[tuple[int, str]], path: str) -> Iterator[_Row]:
    header = numbered[0][1]
    columns = _cells(header.lower(), header)
    for number, line in numbered[1:]:
        where, cells = f"{path}, line {number}", _cells(line, header)
        if len(cells) < len(columns):
            # A file that was cut may end in the middle of an offset.
            raise UsageProblem(f"{where}: it has {len(cells)} of {len(columns)} columns")
        if [cell.lower() for cell in cells] != columns:
            yield where, dict(zip(columns, cells, strict=False))


def _cells(line: str, header: str) -> list[str]:
    """The header shows the separator: names and problems may have blanks and commas."""
    if "\t" in header:
        return line.split("\t")
    if separator := re.search("[;,]", header):
        return next(csv.reader([line[: csv.field_size_limit()]], delimiter=separator[0]))
    is_aligned = not re.search(r"\S \S", header)
    return re.split(" {2,}", line.strip()) if is_aligned else line.split()


def _by_group(rows: Sequence[_Row]) -> dict[str, dict[TopicPartition, int]]:
    groups: dict[str, dict[TopicPartition, int]] = {}
    for where, row in rows:
        offsets = groups.setdefault(str(row.get("group")), {})
        topic, number, offset = (row.get(name, "?") for name in _COLUMNS)
        # Nothing is committed there, or the topic is deleted.
        if offset in ("-", None) or topic in ("-", "", None):
            continue
        if not re.fullmatch("[0-9]{1,19} [0-9]{1,19}", f"{number} {offset}"):
            raise UsageProblem(f"{where}: PARTITION and COMMITTED must be plain digits")
        partition = TopicPartition(str(topic), int(number))
        if partition in offsets:
            raise UsageProblem(f"{where}: {printable(partition.topic)} {number} is there twice")
        offsets[partition] = int(offset)
    return groups
