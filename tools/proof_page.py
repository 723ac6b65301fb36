"""The text of docs/proof.md."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from tools.proof_rows import LACKING, PART_S, PASSED, Proof, Result, by_row
from tools.proof_table import RELEASE

_SHOWN_FIRST = frozenset((*RELEASE, "soak"))
_HEADER = ("| Proof | What it checks | Result | Commit | Took |", "| --- | --- | --- | --- | --- |")
_IN_FULL = "run in full, and passed"
_IN_PART = "run in part, without a failure"
_FAILED = "failed"
_NOT_RUN = "not run yet"


def render(results: Mapping[str, Result], proofs: Sequence[Proof]) -> str:
    """One row for each proof, a release's first. The measured figures stay in docs/proof.json."""
    release: list[str] = []
    others: list[str] = []
    states = Counter[str]()
    for name, parts in by_row(proofs).items():
        found = [results[part.name] for part in parts if part.name in results]
        states[_state_of(found, len(parts))] += 1
        rows = release if any(part.name in _SHOWN_FIRST for part in parts) else others
        rows.append(f"| {name} | {parts[0].shows} | {_cells(found, len(parts))} |")
    lines = [
        "# Proof",
        "",
        "A proof is a long run of tests or simulations at full size, not a formal proof.",
        "`make proof` runs the rows of `tools/proof_table.py` and writes this page; do not edit.",
        "",
        "| State | Proofs |",
        "| --- | ---: |",
        *(f"| {state} | {states[state]} |" for state in (_IN_FULL, _IN_PART, _FAILED, _NOT_RUN)),
        "",
        "A result says nothing about later commits.",
        "[Proofs](internals/contributing.md#proofs) has the commands.",
        "[proof.json](proof.json) has the figures, machine, date, load and seeds of each run.",
        "A simulation's minutes are processor time.",
        "",
        "## The release's proofs",
        "",
        "`make proof-release` and `make proof ONLY=soak` run these for a release. Of a row with",
        "several parts they repeat only the first, so that row can also name older commits.",
        "",
        *_HEADER,
        *release,
        "",
        "## Other proofs",
        "",
        "These keep the commit of their last run.",
        "",
        *_HEADER,
        *others,
    ]
    for legend in dict.fromkeys(proof.legend for proof in proofs if proof.legend):
        names = ", ".join(proof.name for proof in proofs if proof.legend == legend)
        lines += ["", f"To read the figures of {names} in proof.json:", legend]
    return "\n".join(lines) + "\n"


def _state_of(found: Sequence[Result], parts: int) -> str:
    outcomes = [result["outcome"] for result in found]
    if not outcomes:
        return _NOT_RUN
    if not all(outcome.startswith((PASSED, LACKING)) for outcome in outcomes):
        return _FAILED
    return _IN_FULL if outcomes == [PASSED] * parts else _IN_PART


def _cells(found: Sequence[Result], parts: int) -> str:
    if not found:
        return f"{_NOT_RUN} | |"
    outcome = (_of_seeds if "seeds" in found[0] else _of_tests)(found, parts)
    commits = ", ".join(dict.fromkeys(f"`{result['commit']}`" for result in found))
    return f"{outcome} | {commits} | {sum(result['seconds'] for result in found):.0f} s"


def _of_tests(found: Sequence[Result], parts: int) -> str:
    if others := [result["outcome"] for result in found if result["outcome"] != PASSED]:
        return "; ".join(dict.fromkeys(others))
    return PASSED if len(found) == parts else f"{len(found)} of {parts} parts passed"


def _of_seeds(found: Sequence[Result], parts: int) -> str:
    for result in found:
        if result["outcome"] != PASSED:
            return f"{result['outcome']}, in the seeds from {result['seeds'][0]}"
    # A part that is repeated after a failure may run into the seeds of the next.
    seeds = {seed for result in found for seed in range(*result["seeds"])}
    minutes = f"{len(found) * PART_S // 60} of " * (len(found) < parts) + f"{parts * PART_S // 60}"
    return f"{len(seeds):_} new seeds passed in {minutes} minutes".replace("_", " ")
