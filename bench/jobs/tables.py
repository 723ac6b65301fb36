"""The results of `python -m bench.jobs` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from collections.abc import Iterator

from bench.figures import Document, medians
from bench.jobs.lanes import LANES
from bench.sheet import (
    Comparison,
    Sheet,
    baseline_table,
    goal_table,
    judged,
    spaced,
    table,
    two_digits,
)

FILE = "jobs.json"
#: Ends the name of a run of another checkout.
BASELINE = " baseline"

_Medians = dict[str, dict[str, float]]
_LATENCIES = (
    ("one node", "latency", "without"),
    ("three nodes", "delayed", "without"),
    ("three nodes, beside a million delayed jobs", "delayed", "with"),
)


def _peers(runs: _Medians) -> list[str]:
    return [name for name, lane in LANES.items() if name in runs and lane.library != "logd"]


def _fastest_peer(runs: _Medians) -> float:
    return max((runs[name]["both"] for name in _peers(runs)), default=0)


def _comparisons(runs: _Medians) -> Iterator[Comparison]:
    """Each lane of logd beside the fastest peer, with sender and workers at once."""
    if peers := _peers(runs):
        peer = max(peers, key=lambda name: runs[name]["both"])
        for name, lane in LANES.items():
            if name in runs and name not in peers:
                ours, theirs = runs[name]["both"], runs[peer]["both"]
                yield Comparison(lane.label, "a second", ours, LANES[peer].label, theirs)


def _rates(runs: _Medians) -> str:
    fastest = _fastest_peer(runs)
    rows = [
        [
            lane.label,
            *(
                two_digits(found[phase]) if phase in found else ""
                for phase in ("send", "work", "both")
            ),
            f"{found['both'] / fastest:.2f}" if fastest else "",
            " + ".join(spaced(found[f"both.{who}"]) for who in ("sender", "server", "worker")),
        ]
        for name, lane in LANES.items()
        if (found := runs.get(name))
    ]
    heads = ["Jobs a second, one node", "sending", "working off", "both at once"]
    return table(
        [*heads, "ratio to fastest peer", "sender + server + worker CPU, µs per job"], rows
    )


def _latencies(runs: _Medians) -> str:
    rows = [
        [title, *(f"{runs[name][f'{phase}.{figure}']:.1f}" for figure in ("p50", "p99", "steal"))]
        for title, name, phase in _LATENCIES
        if name in runs
    ]
    title = "From `send` to the handler at 1 000 jobs a second"
    return table([title, "p50, ms", "p99, ms", "steal time, %"], rows)


def _delayed(found: dict[str, float]) -> str:
    rows = [
        [
            f"added resident memory of the {title}; at its peak",
            f"{found[f'{who}.mb']:.0f}; {found[f'{who}.peak_mb']:.0f} MB",
        ]
        for who, title in (("leader", "leader"), ("next", "next leader"))
    ]
    rates = f"{two_digits(found['with'])}; {two_digits(found['without'])}"
    rows += [
        ["pause after `kill -9` of the leader", f"{found['pause_s']:.1f} s"],
        ["other jobs a second through this queue; through an empty one", rates],
    ]
    return table(["A million delayed jobs, three nodes", "result"], rows)


def results(document: Document) -> Sheet:
    runs = medians(document)
    delayed = _delayed(runs["delayed"]) if "delayed" in runs else ""
    return Sheet(
        document,
        details=[_rates(runs), delayed],
        unpublished=[_latencies(runs)],
        comparisons=list(_comparisons(runs)),
    )


def beside_baseline(document: Document) -> str:
    phases = {phase: phase for phase in ("send", "work", "both")}
    return baseline_table("Jobs a second", document, phases)


def goals(document: Document) -> str:
    """Those that were measured."""
    runs, rows = medians(document), []

    def judge(title: str, value: float, relation: str, bound: int) -> None:
        rows.append([title, *judged(value, relation, bound)])

    for name in ("logd-coroutine", "logd-function"):
        if name in runs:
            judge(f"{name}: jobs a second", runs[name]["both"], "≥", 30_000)
            if fastest := _fastest_peer(runs):
                judge(f"{name}: times the fastest peer", runs[name]["both"] / fastest, "≥", 5)
    for title, name, phase in _LATENCIES:
        for share, bound in (("p50", 5), ("p99", 20)) if name in runs else ():
            judge(f"{title}: {share}, ms", runs[name][f"{phase}.{share}"], "≤", bound)
    if found := runs.get("delayed"):
        judge("delayed jobs: MB in the leader", found["leader.mb"], "≤", 50)
        judge("delayed jobs: MB in the next leader", found["next.mb"], "≤", 50)
        judge("delayed jobs: pause, s", found["pause_s"], "≤", 3)
    return goal_table(["Goal"], rows)
