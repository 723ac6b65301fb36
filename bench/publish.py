"""Writes a session's results into docs/operating/performance.md, its chart, and the README.

    python -m bench.publish [--jobs | --flows | --bullmq | --amqp | ...] [FOLDER ...]

A group in a later folder replaces the same group of an earlier one as a whole, so every ratio
comes from one session. `--jobs` writes the results of `python -m bench.jobs` instead, and so on.
"""

from __future__ import annotations

import argparse
import json
from collections.abc import Sequence
from pathlib import Path

from bench import markdown
from bench.amqp import tables as amqp_tables
from bench.bullmq import tables as bullmq_tables
from bench.crowd import tables as crowd_tables
from bench.figures import Document, by_name, load
from bench.flows import tables as flows_tables
from bench.interpreters import ROOT
from bench.jobs import tables as jobs_tables
from bench.links import tables as links_tables
from bench.single import tables as single_tables
from bench.steady import tables as steady_tables
from bench.transactions import tables as transactions_tables

_PARTS = {
    "jobs": jobs_tables,
    "flows": flows_tables,
    "bullmq": bullmq_tables,
    "amqp": amqp_tables,
    "steady": steady_tables,
    "single": single_tables,
    "links": links_tables,
    "crowd": crowd_tables,
    "transactions": transactions_tables,
}


def filled(page: str, name: str, text: str) -> str:
    """`page` with `text` between the comments of this name. Raises ValueError without them."""
    before, begin, rest = page.partition(f"<!-- bench: {name} -->\n")
    _, end, after = rest.partition("<!-- /bench -->")
    if not end:
        raise ValueError(f"the comments <!-- bench: {name} --> and <!-- /bench --> are missing")
    return f"{before}{begin}{text}\n\n{end}{after}"


def publish(documents: Sequence[Document], root: Path) -> None:
    """Raises ValueError, and then has written nothing."""
    try:
        headline = markdown.headline(documents)
    except KeyError as lane:
        raise ValueError(f"no results of {lane}: run python -m bench --only everyday") from None
    readme, manual = root / "README.md", root / "docs/operating/performance.md"
    current = [each for each in documents if each["lane"]["system"] != "baseline"]
    page = filled(manual.read_text(), "results", markdown.results(current))
    page = filled(page, "faster peers", markdown.faster_peers(current))
    readme.write_text(filled(readme.read_text(), "headline", headline))
    manual.write_text(page)
    manual.with_suffix(".svg").write_text(markdown.chart(current))


def publish_part(name: str, folder: Path, root: Path) -> str:
    """Returns the table of goals. Raises ValueError, and then has written nothing."""
    tables = _PARTS[name]
    if not (folder / tables.FILE).exists():
        raise ValueError(f"{folder} holds no results of python -m bench.{name}")
    document = json.loads((folder / tables.FILE).read_text())
    manual = root / "docs/operating/performance.md"
    manual.write_text(filled(manual.read_text(), name, tables.results(document)))
    return str(tables.goals(document))


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.publish",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("folders", nargs="*", type=Path, default=[ROOT / "bench" / "results"])
    parts = parser.add_mutually_exclusive_group()
    for name in _PARTS:
        parts.add_argument(
            f"--{name}", dest="part", action="store_const", const=name, help="of the last folder"
        )
    arguments = parser.parse_args()
    if arguments.part:
        try:
            print(publish_part(arguments.part, arguments.folders[-1], ROOT))
        except ValueError as error:
            parser.error(str(error))
        return
    groups: dict[str, list[Document]] = {}
    for folder in arguments.folders:
        if not (found := load(folder)):
            parser.error(f"{folder} holds no results of python -m bench")
        groups |= by_name(found, "group")
    documents = [document for found in groups.values() for document in found]
    try:
        publish(documents, ROOT)
    except ValueError as error:
        parser.error(str(error))
    print(markdown.goals(documents))


if __name__ == "__main__":
    main()
