"""The results of `python -m bench.amqp` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import product

from bench.figures import Document, medians
from bench.sheet import Comparison, Sheet, goal_table, judged, spaced, table, two_digits

FILE = "amqp.json"
SYSTEMS = ("logd-amqp", "rabbitmq")
CLIENTS = ("pika", "aio-pika")
#: Where the client connects.
PLACES = {"one": "one node", "leader": "leader of three", "follower": "follower of three"}
#: The lanes whose single confirms `bench.single` publishes.
_IN_SINGLE = ("pika, one node", "pika, leader of three")

_Figures = dict[str, float]


def _pairs(document: Document, places: Iterable[str]) -> Iterator[tuple[str, _Figures, _Figures]]:
    """A title, the figures of logd, and those of RabbitMQ."""
    runs = medians(document)
    for place, client in product(places, CLIENTS):
        ours, theirs = (runs.get(f"{place} {client} {system}") for system in SYSTEMS)
        if ours and theirs:
            yield f"{client}, {PLACES[place]}", ours, theirs


def _cpu(found: _Figures, phase: str) -> str:
    return f"({spaced(found[f'{phase}.client'])} + {spaced(found[f'{phase}.server'])})"


def results(document: Document) -> Sheet:
    rates, latencies, comparisons = [], [], []
    for title, *both in _pairs(document, PLACES):
        row = [title]
        for phase in ("in", "out"):
            row += [f"**{two_digits(each[phase])}** {_cpu(each, phase)}" for each in both]
            row.append(f"{both[0][phase] / both[1][phase]:.2f}")
            ours, theirs = (each[phase] for each in both)
            comparisons.append(
                Comparison(f"{title}: {phase}", "a second", ours, "RabbitMQ", theirs)
            )
        if title not in _IN_SINGLE:
            ours, theirs = (each["p50"] for each in both)
            comparisons.append(Comparison(f"{title}: one confirm", "ms", ours, "RabbitMQ", theirs))
        rates.append(row)
        cells = [
            f"**{each['p50']:.2f}; {each['p99']:.2f}** {_cpu(each, 'single')}" for each in both
        ]
        latencies.append([title, *cells, "; ".join(f"{each['steal']:.0f}" for each in both)])
    heads = ["in: logd", "RabbitMQ", "ratio", "out: logd", "RabbitMQ", "ratio"]
    waits = ["One confirmed publish: p50; p99, ms", "logd", "RabbitMQ", "steal time, %"]
    return Sheet(
        document,
        details=[
            table(["Messages a second", *heads], rates),
            table(waits, [row for row in latencies if row[0] not in _IN_SINGLE]),
        ],
        unpublished=[table(waits, [row for row in latencies if row[0] in _IN_SINGLE])],
        comparisons=comparisons,
    )


def goals(document: Document) -> str:
    """Those that were measured."""
    rows = [
        [f"{title}: {figure}", *judged(ours[figure] / theirs[figure], relation, 1)]
        for title, ours, theirs in _pairs(document, ("one", "leader"))
        for figure, relation in (("in", ">"), ("out", ">"), ("p99", "≤"))
    ]
    return goal_table(["Goal, as a ratio to RabbitMQ"], rows)
