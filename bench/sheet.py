"""What the tables of all benchmarks share: cells, verdicts on goals, and the page of each table."""

from __future__ import annotations

import operator
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from statistics import median
from typing import Final, NamedTuple

from bench.figures import COMPILING_CORES, Document

#: A run beside which other processes use more cores than this is disturbed.
_OTHER_CORES: Final = 0.4
NOTES: Final = {
    "‡": "‡ The JVM was still compiling.",
    "§": f"§ Other processes used more than {_OTHER_CORES} cores.",
    "¶": "¶ The peer saturates this machine, so the figure shows no lead of logd.",
}
_RELATIONS: Final = {"<": operator.lt, "≤": operator.le, ">": operator.gt, "≥": operator.ge}


def table(heads: Sequence[str], rows: Sequence[Sequence[str]], labels: int = 1) -> str:
    """The first `labels` columns are text. Empty without rows."""
    rule = ["---"] * labels + ["---:"] * (len(heads) - labels)
    return "\n".join(f"| {' | '.join(row)} |" for row in (heads, rule, *rows)) if rows else ""


def spaced(number: float) -> str:
    return f"{number:,.0f}".replace(",", " ")


def two_digits(rate: float) -> str:
    """A measured rate. Rounds differ by more than a tenth, so a third digit would show noise."""
    short = float(f"{rate:.2g}")
    return f"{short:g}" if short < 10 else spaced(short)


def rounded(number: float) -> str:
    """With one decimal below 100."""
    return f"{number:.1f}" if number < 100 else spaced(number)


def _significant(number: float) -> str:
    """With three significant digits below 100."""
    return f"{number:.3g}" if number < 100 else spaced(number)


def commits_of(*documents: Document) -> str:
    """The words by which `make release-check` finds the code that was measured."""
    commits = dict.fromkeys(each.get("commit", "unknown") for each in documents)
    return " and ".join(f"commit `{commit}`" for commit in commits)


def mark(*runs: Mapping[str, float]) -> str:
    """The signs of NOTES that apply to one of these runs."""
    compiling = any(each.get("compiler", 0) > COMPILING_CORES or each.get("cold") for each in runs)
    disturbed = any(each.get("others", 0) > _OTHER_CORES for each in runs)
    saturated = any(each.get("saturated") for each in runs)
    return " ‡" * compiling + " §" * disturbed + " ¶" * saturated


def judged(value: float, relation: str, bound: float, marks: str = "") -> list[str]:
    """The last three cells of a row of `goal_table`."""

    def shown(number: float, form: str) -> str:
        return spaced(number) if number >= 1_000 else format(number, form)

    verdict = "met" if _RELATIONS[relation](value, bound) else "MISSED"
    return [f"{relation} {shown(round(bound, 2), 'g')}", shown(value, ".2f") + marks, verdict]


def goal_table(heads: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """`heads` name the cells that come before those of `judged`."""
    return table([*heads, "bound", "measured", "verdict"], rows, labels=len(heads))


def baseline_table(title: str, document: Document, figures: Mapping[str, str]) -> str:
    """Each run beside its baseline. The range of the rounds' ratios shows the noise.

    `figures` has the label of each figure to compare. The baseline of a run `NAME` or `NAME logd`
    is the run `NAME baseline`.
    """
    runs, rows = document["runs"], []
    for run, rounds in runs.items():
        name = run.removesuffix(" logd")
        pairs = list(zip(rounds, runs.get(f"{name} baseline", []), strict=False))
        for key, label in figures.items():
            if found := [(ours[key], theirs[key]) for ours, theirs in pairs if theirs.get(key)]:
                ratios = [ours / theirs for ours, theirs in found]
                values = (_significant(median(each)) for each in zip(*found, strict=True))
                spread = (f"{pick(ratios):.2f}" for pick in (median, min, max))
                rows.append([f"{name}: {label}", *values, *spread])
    return table([title, "this checkout", "baseline", "ratio", "lowest", "highest"], rows)


class Comparison(NamedTuple):
    """The main figure of one workload on logd and on a peer."""

    workload: str
    unit: str
    ours: float
    peer: str
    theirs: float

    @property
    def peer_is_faster(self) -> bool:
        """A figure in ms is a wait, and any other is a rate."""
        return self.theirs < self.ours if self.unit == "ms" else self.theirs > self.ours


def lost_rows(comparisons: Iterable[Comparison]) -> Iterator[list[str]]:
    """The cells of each comparison in which the peer is faster."""
    for each in comparisons:
        if each.peer_is_faster:
            ours, theirs = _significant(each.ours), _significant(each.theirs)
            yield [each.workload, each.peer, each.unit, theirs, ours]


@dataclass(frozen=True)
class Sheet:
    """The tables of a benchmark's document, sorted by whether they are published.

    As text it is all of them, which the benchmark prints at its end.
    """

    document: Document
    about: str = ""
    #: For bench/RESULTS.md.
    details: Sequence[str] = ()
    #: Tables that are only printed, such as those of workloads that another benchmark publishes.
    unpublished: Sequence[str] = ()
    comparisons: Sequence[Comparison] = ()
    notes: Mapping[str, str] = field(default_factory=NOTES.copy)

    def framed(self, tables: Sequence[str]) -> str:
        """The tables between the conditions of the session and what it lacks."""
        machine, skipped = self.document["machine"], self.document["skipped"]
        rounds = min(map(len, self.document["runs"].values()), default=0)
        versions = ", ".join(f"{name} {each}" for name, each in self.document["versions"].items())
        conditions = (
            f"{machine['cores']} cores of {machine['processor']}, shared by all processes; "
            f"load {machine['load_1m']} at the start.\n"
            f"{versions}; {commits_of(self.document)}."
        ) + f" Medians of {rounds} round{'s' * (rounds != 1)}." * bool(rounds)
        parts = [
            f"{conditions}\n{self.about}".rstrip(),
            *tables,
            *(note for sign, note in self.notes.items() if sign in "".join(tables)),
            f"Failed or not installed: {', '.join(skipped)}." * bool(skipped),
        ]
        return "\n\n".join(filter(None, parts))

    def __str__(self) -> str:
        return self.framed([*self.details, *self.unpublished])
