"""Writes results into the README, the performance page and bench/RESULTS.md.

    python -m bench.publish [--jobs | --flows | --bullmq | --amqp | ...] [FOLDER ...]

A group in a later folder replaces the same group of an earlier one as a whole, so every ratio
comes from one session. `--jobs` writes the results of `python -m bench.jobs` instead, and so on.
Results of the group `everyday` alone leave the other rates as they are. Goals and the runs of a
baseline are not published.
"""

from __future__ import annotations

import argparse
import json
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from bench import highlights, markdown
from bench.amqp import tables as amqp_tables
from bench.bullmq import tables as bullmq_tables
from bench.console.figure import Report
from bench.crowd import tables as crowd_tables
from bench.figures import Document, by_name, load
from bench.flows import tables as flows_tables
from bench.interpreters import ROOT
from bench.jobs import tables as jobs_tables
from bench.links import tables as links_tables
from bench.mirror import tables as mirror_tables
from bench.partitions import tables as partitions_tables
from bench.runner import Tables
from bench.shares import tables as shares_tables
from bench.sheet import Comparison, table
from bench.single import tables as single_tables
from bench.sizing import tables as sizing_tables
from bench.small import tables as small_tables
from bench.steady import tables as steady_tables
from bench.steps import tables as steps_tables
from bench.transactions import tables as transactions_tables

_PARTS: dict[str, Tables] = {
    "jobs": jobs_tables,
    "flows": flows_tables,
    "bullmq": bullmq_tables,
    "amqp": amqp_tables,
    "steady": steady_tables,
    "single": single_tables,
    "links": links_tables,
    "crowd": crowd_tables,
    "small": small_tables,
    "partitions": partitions_tables,
    "transactions": transactions_tables,
    "shares": shares_tables,
    "mirror": mirror_tables,
    "sizing": sizing_tables,
    "steps": steps_tables,
    "console": Report("console"),
    "schemas": Report("schemas"),
    "quotas": Report("quotas"),
}
_MANUAL, _DETAILS = "docs/operating/performance.md", "bench/RESULTS.md"
#: These groups of `python -m bench` have their own tables, so a short run can renew the headline.
_EVERYDAY = ("everyday", "everyday-long")
#: The first cell of a benchmark's rows under "Where a peer is faster", in the order of that table.
#: It links to the section that names the machine.
_SECTIONS = {
    "everyday": "[everyday](#everyday-records-on-one-node)",
    "results": "[rates](#other-workloads)",
    "steady": "[steady load](#a-steady-load-on-many-partitions)",
    "single": "[one at a time](#one-message-at-a-time)",
    "crowd": "[many clients](#many-clients)",
    "small": "[small requests](#small-requests)",
    "partitions": "[partitions](#many-partitions-and-their-readers)",
    "jobs": "[jobs](#background-jobs)",
    "flows": "[flows](#schedules-and-flows)",
    "bullmq": "[BullMQ](#bullmq)",
    "amqp": "[AMQP](#rabbitmqs-clients)",
    "transactions": "[transactions](#transactions-and-the-outbox)",
    "shares": "[share groups](#share-groups)",
    "mirror": "[mirror](#a-mirror-of-kafka)",
    "links": "[links](#slow-and-distant-links)",
}


def _split(page: str, name: str) -> tuple[str, str, str]:
    """What is before, between and after the comments of this name. Raises ValueError."""
    before, begin, rest = page.partition(f"<!-- bench: {name} -->\n")
    between, end, after = rest.partition("<!-- /bench -->")
    if not end:
        raise ValueError(f"the comments <!-- bench: {name} --> and <!-- /bench --> are missing")
    return before + begin, between, end + after


def filled(page: str, name: str, text: str) -> str:
    """`page` with `text` between the comments of this name. Raises ValueError without them."""
    before, _, after = _split(page, name)
    return f"{before}{text}\n\n{after}"


def _with_faster_peers(page: str, name: str, comparisons: Iterable[Comparison]) -> str:
    """All benchmarks share this table, so each replaces only its own rows."""
    lines = _split(page, "faster peers")[1].splitlines()
    old = [line[2:-2].split(" | ") for line in lines if line.startswith("| ")]
    rows = []
    for part, section in _SECTIONS.items():
        if part == name:
            rows += [[section, it.workload, it.peer] for it in comparisons if it.peer_is_faster]
        else:
            rows += [row for row in old if row[0] == section]
    heads = ["Benchmark", "Workload", "Faster peer"]
    return filled(page, "faster peers", table(heads, rows, labels=3))


def _pages(root: Path, blocks: Mapping[str, tuple[str, Iterable[Comparison]]]) -> dict[str, str]:
    """The new text of the page of tables, and of the page that quotes it."""
    details = (root / _DETAILS).read_text()
    for name, (tables, comparisons) in blocks.items():
        if tables:
            details = filled(details, name, tables)
        details = _with_faster_peers(details, name, comparisons)
    return {_DETAILS: details, _MANUAL: with_highlights((root / _MANUAL).read_text(), details)}


def with_highlights(manual: str, details: str) -> str:
    """The performance page, with its five results taken from the page of tables."""
    return filled(manual, "highlights", highlights.render(lambda name: _split(details, name)[1]))


def with_small_requests(readme: str, details: str) -> str:
    """The README, with its figures on small requests taken from the page of tables."""
    block = _split(details, "partitions")[1]
    return filled(readme, "small requests", highlights.small_requests(block))


def publish(documents: Sequence[Document], root: Path) -> None:
    """Raises ValueError, and then has written nothing."""
    try:
        headline = markdown.headline(documents)
    except KeyError as lane:
        raise ValueError(f"no results of {lane}: run python -m bench --only everyday") from None
    current = [each for each in documents if each["lane"]["system"] != "baseline"]
    everyday = [each for each in current if each["group"]["name"] in _EVERYDAY]
    others = [each for each in current if each["group"]["name"] not in _EVERYDAY]
    blocks = {
        name: (markdown.results(found), markdown.comparisons(found))
        for name, found in (("everyday", everyday), ("results", others))
        if found
    }
    pages = _pages(root, blocks)
    pages["README.md"] = filled((root / "README.md").read_text(), "headline", headline)
    pages["docs/operating/performance.svg"] = markdown.chart(current)
    for path, text in pages.items():
        (root / path).write_text(text)


def publish_part(name: str, folder: Path, root: Path) -> str:
    """Returns what to print, usually the goals. Raises ValueError, and then has written nothing."""
    tables = _PARTS[name]
    if not (folder / tables.FILE).exists():
        raise ValueError(f"{folder} holds no results of python -m bench.{name}")
    document = json.loads((folder / tables.FILE).read_text())
    current = {
        part: {run: found for run, found in document[part].items() if "baseline" not in run}
        for part in ("runs", "skipped")
    }
    sheet = tables.results(document | current)
    details = sheet.framed(sheet.details) if sheet.details else ""
    pages = _pages(root, {name: (details, sheet.comparisons)})
    if name == "partitions":
        pages["README.md"] = with_small_requests((root / "README.md").read_text(), pages[_DETAILS])
    for path, text in pages.items():
        (root / path).write_text(text)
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


if __name__ == "__main__":
    main()
