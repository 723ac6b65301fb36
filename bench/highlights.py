"""The five results that open the performance page, of which the README repeats the last.

They quote the tables of bench/RESULTS.md, so they agree with those tables whichever benchmark was
published last, and each result keeps the commit of its own table.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final, NamedTuple

from bench.sheet import Comparison, two_digits


class Highlight(NamedTuple):
    """One result in words, and where its figures are."""

    title: str
    benchmark: str
    anchor: str
    unit: str
    peer: str
    #: Has a `{}` for each cell.
    text: str
    #: The start of a table's head, the start of a row, and a column. The first cell is logd's
    #: and the second the peer's; these two decide who leads.
    cells: tuple[tuple[str, str, str], ...]
    scale: int = 1


_SMALL_REQUESTS: Final = Highlight(
    "Small requests",
    "partitions",
    "many-partitions-and-their-readers",
    "a second",
    "Kafka",
    "When 300 producers send one record in each request to 24 partitions, one node serves {} "
    "requests\na second, and Kafka {}. With 1 000 partitions, they serve {} and {}.",
    tuple(
        (
            "One record a request",
            f"The highest rate, {partitions} partitions | {server}",
            "records a second",
        )
        for partitions in ("24", "1 000")
        for server in ("logd", "Kafka")
    ),
)
HIGHLIGHTS: Final = (
    Highlight(
        "Writing a stream from Python",
        "everyday",
        "rates",
        "a second",
        "Kafka",
        "logd's client writes {} JSON records a second, and a tuned confluent-kafka writes {} to "
        "Kafka. A consumer group reads {} a second from logd, and {} from Kafka.",
        (
            ("Writing", "Everyday, one node", "`send`"),
            ("Writing", "Everyday, one node", "Kafka `produce`"),
            ("Reading", "Everyday, one node", "iteration"),
            ("Reading", "Everyday, one node", "Kafka `poll`"),
        ),
        scale=1_000,
    ),
    Highlight(
        "Jobs sent in batches",
        "jobs",
        "background-jobs",
        "a second",
        "dramatiq",
        "With `send_many`, logd sends and runs {} jobs a second. dramatiq on RabbitMQ reaches {}, "
        "and Celery {}. With one blocking `send` for each job, logd reaches only {}.",
        (
            ("Jobs a second", "logd, `send_many`, function", "both at once"),
            ("Jobs a second", "dramatiq on RabbitMQ", "both at once"),
            ("Jobs a second", "Celery on RabbitMQ", "both at once"),
            ("Jobs a second", "logd, blocking `send` in a loop, function", "both at once"),
        ),
    ),
    Highlight(
        "Publishing with pika",
        "amqp",
        "rabbitmqs-clients",
        "a second",
        "RabbitMQ",
        "A quorum queue takes {} messages a second on logd, and {} on RabbitMQ.",
        (
            ("Messages a second", "pika, one node", "in: logd"),
            ("Messages a second", "pika, one node", "RabbitMQ"),
        ),
    ),
    Highlight(
        "Latency of a single message",
        "single",
        "one-message-at-a-time",
        "ms",
        "Kafka",
        "`send_and_wait` takes {} ms, and a write to a Kafka that also syncs takes {} ms. "
        "pika waits {} ms for logd's confirm, and {} ms for RabbitMQ's.",
        (
            ("One node", "`send_and_wait`", "median, ms"),
            ("One node", "confluent-kafka on Kafka, synced", "median, ms"),
            ("One node", "pika on logd", "median, ms"),
            ("One node", "pika on a RabbitMQ quorum queue", "median, ms"),
        ),
    ),
    _SMALL_REQUESTS,
)
#: Two figures within this ratio are called about equal.
_EQUAL: Final = 1.1


def _row(block: str, head: str, row: str) -> list[tuple[str, str]]:
    """The column names and cells of a row; empty if the block has no such row."""
    pattern = rf"^\| ({re.escape(head)}.*) \|\n(?:\|.*\n)*?\| ({re.escape(row)} \|.*) \|$"
    found = re.search(pattern, block, re.MULTILINE)
    return list(zip(found[1].split(" | "), found[2].split(" | "), strict=True)) if found else []


def _sentences(highlight: Highlight, block: str) -> str:
    figures, marks = [], []
    for head, row, column in highlight.cells:
        cells = _row(block, head, row)
        cell = next((text for name, text in cells if name == column), "")
        if not (number := re.search(r"\d[\d .]*", cell)):
            return f"**{highlight.title}.** The last run did not measure all of this comparison."
        figures.append(float(number[0].replace(" ", "")) * highlight.scale)
        # A mark in another bold cell belongs to that figure.
        remarks = cell + "".join(text for _, text in cells if "**" not in text)
        marks.append({sign for sign in "†‡§¶" if sign in remarks})
    ours, theirs = figures[:2]
    lost = Comparison(highlight.title, highlight.unit, ours, highlight.peer, theirs).peer_is_faster
    verdict = f"{highlight.peer if lost else 'logd'} leads"
    if max(ours, theirs) <= _EQUAL * min(ours, theirs):
        verdict = "about equal"
    elif marks[1] and not lost:
        # A marked figure understates the peer.
        verdict = "undecided"
    shown = (f"{each:.2f}" if highlight.unit == "ms" else two_digits(each) for each in figures)
    caveat = " The table has a caveat on this run." * any(marks)
    return f"**{highlight.title}: {verdict}.** {highlight.text.format(*shown)}{caveat}"


def _commits(block: str) -> str:
    return " and ".join(re.findall(r"commit `.+?`", block))


def small_requests(block: str) -> str:
    """The README's paragraph, from the published tables of `bench.partitions`."""
    return f"{_sentences(_SMALL_REQUESTS, block)} Measured at {_commits(block)}."


def render(block_of: Callable[[str], str]) -> str:
    """A numbered list. `block_of` returns the published tables of a benchmark."""
    items = []
    for number, highlight in enumerate(HIGHLIGHTS, 1):
        block = block_of(highlight.benchmark)
        source = f"[Table](../../bench/RESULTS.md#{highlight.anchor}), {_commits(block)}"
        items.append(f"{number}. {_sentences(highlight, block)}\n   ({source})")
    return "\n".join(items)
