"""The table and the conclusion of a comparison."""

from __future__ import annotations

from dataclasses import dataclass, field
from statistics import geometric_mean

from bench.compare.ratios import Ratio, ratio_of
from bench.table import digits, markdown
from bench.task import Figures

_HEADS = (
    *("Workload", "Part", "Verdict", "Base, µs", "Tree, µs", "Ratio", "99 % interval"),
    *("Base, calls", "Tree, calls", "Call ratio"),
)
_CONCLUSIONS = {"slower": "Slower", "faster": "Faster", "unsure": "Too noisy, add --rounds"}


@dataclass
class Results:
    """By workload. A figure has a name such as `base.nodes`: a side, and a part."""

    #: The microseconds of each round.
    times: dict[str, list[Figures]] = field(default_factory=dict)
    calls: dict[str, Figures] = field(default_factory=dict)

    def ratios(self) -> dict[tuple[str, str], Ratio]:
        """Of time, by workload and part."""
        return {
            (name, part): ratio_of([each[f"tree.{part}"] / each[f"base.{part}"] for each in rounds])
            for name, rounds in self.times.items()
            for part in dict.fromkeys(figure.partition(".")[2] for figure in rounds[0])
        }

    def table(self) -> str:
        rows = []
        for (name, part), ratio in self.ratios().items():
            sides = f"base.{part}", f"tree.{part}"
            times = (geometric_mean(each[side] for each in self.times[name]) for side in sides)
            row = [name, part, ratio.verdict, *(digits(each, 3) for each in times)]
            row += [f"{ratio.mean:.2f}", f"{ratio.low:.2f} to {ratio.high:.2f}"]
            if name in self.calls:
                base, tree = (self.calls[name][side] for side in sides)
                row += [digits(base, 3), digits(tree, 3), f"{tree / base:.2f}"]
            rows.append(row + [""] * (len(_HEADS) - len(row)))
        return markdown(_HEADS, rows, labels=3)

    def judged(self, verdict: str) -> list[str]:
        found = self.ratios().items()
        return [f"{name} ({part})" for (name, part), ratio in found if ratio.verdict == verdict]

    def conclusion(self) -> str:
        lines = [
            f"{words}: {', '.join(rows)}."
            for verdict, words in _CONCLUSIONS.items()
            if (rows := self.judged(verdict))
        ]
        return "\n".join(lines) or "No difference."
