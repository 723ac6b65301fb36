"""The results of `python -m bench.bullmq` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from statistics import median

from bench.figures import Document, medians
from bench.markdown import framed, spaced, table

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


def results(document: Document) -> str:
    runs, rates = medians(document), []
    for phase, title in _PHASES.items():
        synced, shipped = (_ratios(document, phase, peer) for peer in ("redis-sync", "redis"))
        rates.append(
            [
                title,
                *(spaced(runs[name][phase]) if name in runs else "" for name in LANES),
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
    return framed(
        document,
        f"Each phase has {spaced(document['jobs'])} jobs.",
        table(["Jobs a second", *LANES.values(), *ratios], rates),
        table(["CPU time of both at once, µs per job", *roles], costs),
    )


def goals(document: Document) -> str:
    """Those that were measured."""
    rows = []
    for phase, bound in _GOALS.items():
        if found := _ratios(document, phase, "redis-sync"):
            verdict = "met" if median(found) >= bound else "MISSED"
            rows.append([_PHASES[phase], f"≥ {bound:g}", f"{median(found):.2f}", verdict])
    return table(["Goal, as a ratio to synced Redis", "bound", "measured", "verdict"], rows)
