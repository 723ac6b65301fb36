"""What the generated pages share: tables, anchors, and docstrings as Markdown."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence


def page(title: str, *blocks: str) -> str:
    """A whole page; empty blocks are left out."""
    notice = "Written by `make reference` from the code; do not edit."
    return joined(f"# {title}", notice, *blocks) + "\n"


def joined(*blocks: str) -> str:
    return "\n\n".join(block.strip("\n") for block in blocks if block)


def anchor(heading: str) -> str:
    """The anchor that code hosts and the site give to a heading."""
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def code(text: str) -> str:
    return f"`{text}`" if text else ""


def prose(text: str) -> str:
    """A docstring or a help text as Markdown, with links to the pages that it names."""

    def converted(match: re.Match[str]) -> str:
        if match["page"]:
            return f"[{match['page']}](../{match['page']})"
        return {"<": "&lt;", "*": "\\*"}.get(match[0], match[0])

    # Indented code, inline code and the star of a list item match first, and so stay as they are.
    return re.sub(r"(?m)^ {4}.*|`[^`]*`|^\* |docs/(?P<page>[\w/-]+\.md)|[<*]", converted, text)


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A table without the columns that no row fills; nothing if there are no rows."""
    cells = [[" ".join(cell.split()).replace("|", "\\|") for cell in row] for row in rows]
    filled = [index for index in range(len(header)) if any(row[index] for row in cells)]
    lines = [header, ["---"] * len(header), *cells] if cells else []
    return "\n".join("| " + " | ".join(line[index] for index in filled) + " |" for line in lines)
