"""The results of `python -m bench.bullmq` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from statistics import median

from bench.figures import Document, medians
from bench.sheet import Comparison, Sheet, goal_table, judged, spaced, table, two_digits

FILE = "bullmq.json"
LANES = {"logd": "logd", "redis-sync": "Redis, synced", "redis": "Redis, as shipped"}
_PHASES = {
    "bulk": "`addBulk`",
    "work": "working off",
    "both": "both at once",
    "single": "`add` in a loop",
}
#: The least ratio to synced Redis.
_GOALS = {"bulk": 1.0, "work": 1.0, "both": 1.0, "single": 0.8}


def _ratios(document: Document, phase: str, peer: str) -> list[float]:
    """Of logd to the peer, in each round that both have run."""
    ours, theirs = (document["runs"].get(name, []) for name in ("logd", peer))
    return [a[phase] / b[phase] for a, b in zip(ours, theirs, strict=False)]


def results(document: Document) -> Sheet:
    runs, rates = medians(document), []
    for phase, title in _PHASES.items():
        synced, shipped = (_ratios(document, phase, peer) for peer in ("redis-sync", "redis"))
        rates.append(
            [
                title,
                *(two_digits(runs[name][phase]) if name in runs else "" for name in LANES),
                *(f"{pick(synced):.2f}" if synced else "" for pick in (median, min, max)),
                f"{median(shipped):.2f}" if shipped else "",
            ]
        )
    roles = ("sender", "server", "worker")
    costs = [
        [label, *(spaced(runs[name][f"both.{role}"]) for role in roles)]
        for name, label in LANES.items()
        if name in runs
    ]
    ratios = ["ratio to synced", "lowest", "highest", "ratio to shipped"]
    return Sheet(
        document,
        f"Each phase has {spaced(document['jobs'])} jobs.",
        details=[
            table(["Jobs a second", *LANES.values(), *ratios], rates),
            table(["CPU time of both at once, µs per job", *roles], costs),
        ],
        comparisons=[
            Comparison(title, "a second", runs["logd"][phase], LANES[peer], runs[peer][phase])
            for phase, title in _PHASES.items()
            for peer in ("redis-sync", "redis")
            if {"logd", peer} <= runs.keys()
        ],
    )


def goals(document: Document) -> str:
    """Those that were measured."""
    rows = [
        [_PHASES[phase], *judged(median(found), "≥", bound)]
        for phase, bound in _GOALS.items()
        if (found := _ratios(document, phase, "redis-sync"))
    ]
    return goal_table(["Goal, as a ratio to synced Redis"], rows)
