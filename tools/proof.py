"""Run the proofs of `tools/proof_table.py` and write what they showed to docs/proof.md.

Results are kept one by one in docs/proof.json, with date and commit, so that the proofs need not
run on one day: `--only` runs some of them, by name, or all parts of one that is cut up, and leaves
the results of the others as they were. `--missing` and `--stale` resume an interrupted run.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

from tools.commits import ROOT, current_commit, why_stale
from tools.proof_page import render
from tools.proof_rows import LACKING, PASSED, Proof, Result, by_row
from tools.proof_table import PROOFS, RELEASE

RESULTS = "docs/proof.json"
PAGE = "docs/proof.md"
NO_TESTS = 5
#: More than any simulation runs in the time of a part.
_SEEDS_MAX = 100_000


def load_results(root: Path = ROOT) -> dict[str, Result]:
    path = root / RESULTS
    return json.loads(path.read_text()) if path.exists() else {}


def save_results(results: Mapping[str, Result]) -> None:
    """Write both files. The result of a row that has left the table goes."""
    kept = {proof.name: results[proof.name] for proof in PROOFS if proof.name in results}
    (ROOT / RESULTS).write_text(json.dumps(kept, indent=1) + "\n")
    (ROOT / PAGE).write_text(render(kept, PROOFS))


def with_result(
    results: Mapping[str, Result], proof: Proof, result: Result, proofs: Sequence[Proof]
) -> dict[str, Result]:
    """Add a result. A failure ends a streak, or repeating the failed run would hide a flake."""
    ends_streak = proof.in_a_row and result["outcome"] != PASSED
    void = {part.name for part in by_row(proofs)[proof.whole]} if ends_streak else set()
    return {name: each for name, each in results.items() if name not in void} | {proof.name: result}


def why_due(result: Result | None, root: Path = ROOT) -> str:
    """Say why a proof has to run for the checkout's product; empty if it need not."""
    if result is None:
        return "not run yet"
    return why_stale(result["commit"], root) if result["outcome"] == PASSED else result["outcome"]


def why_blocking(
    proof: Proof, results: Mapping[str, Result], root: Path = ROOT, release: Sequence[str] = RELEASE
) -> str:
    """Say why a proof blocks a release. Outside the release set, only a failure does."""
    if proof.name in release:
        return why_due(results.get(proof.name), root)
    outcome: str = results.get(proof.name, {}).get("outcome", PASSED)
    return "" if outcome.startswith((PASSED, LACKING)) else outcome


def next_seeds(
    proof: Proof, proofs: Sequence[Proof], results: Mapping[str, Result]
) -> range | None:
    """The seeds that a part must run, whatever they take; it goes on until its time is over.

    A failed part repeats its own until they pass. Any other begins behind those of its row.
    """
    if proof.first_seed is None:
        return None
    if proof.name in results and results[proof.name]["outcome"] != PASSED:
        return range(*results[proof.name]["seeds"])
    seen = [results[part.name] for part in by_row(proofs)[proof.whole] if part.name in results]
    first = max((int(result["seeds"][1]) for result in seen), default=proof.first_seed)
    return range(first, first)


def run(proof: Proof, seeds: range | None = None) -> Result:
    """Run one proof; its output goes to the terminal, its figures into the result."""
    facts = {
        "commit": current_commit(),
        "machine": _machine(),
        "load": round(os.getloadavg()[0], 1),
    }
    with tempfile.TemporaryDirectory(prefix="logd-proof-") as scratch:
        figures, report = Path(scratch) / "figures.jsonl", Path(scratch) / "report"
        environment = {**os.environ, **proof.environment, "PROOF_FIGURES": str(figures)}
        command = list(proof.command)
        if seeds is not None:
            command += [f"--seeds={seeds.start}:{seeds.start + _SEEDS_MAX}"]
            command += [f"--at-least={len(seeds)}", f"--count={report}"]
        elif "pytest" in command:
            command += [f"--junit-xml={report}", "--override-ini=junit_family=xunit1"]
        started = time.monotonic()
        result: Result = {
            "outcome": _outcome(_run(command, environment, proof.limit_s)),
            "date": datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"),
            **facts,
            "seconds": round(time.monotonic() - started, 1),
            "figures": _read_figures(figures),
        }
        if seeds is not None:
            count = int(report.read_text()) if report.exists() else 0
            result["seeds"] = [seeds.start, seeds.start + max(count, len(seeds))]
        elif result["outcome"] == PASSED and report.exists() and (reasons := _skips(report)):
            result["outcome"] = f"{LACKING}: {'; '.join(reasons)}"
        return result


def _skips(report: Path) -> list[str]:
    """Why tests were skipped: pytest ends with 0 even if all were."""
    skipped = ElementTree.parse(report).iterfind(".//skipped[@type='pytest.skip']")
    return sorted({" ".join(each.attrib["message"].replace("|", "").split()) for each in skipped})


def _run(command: Sequence[str], environment: Mapping[str, str], limit_s: int) -> int | None:
    """Return the exit code; None when the limit ended it, with everything it had started."""
    with subprocess.Popen(command, cwd=ROOT, env=environment, start_new_session=True) as process:
        try:
            return process.wait(limit_s)
        except (subprocess.TimeoutExpired, KeyboardInterrupt) as reason:
            os.killpg(process.pid, signal.SIGKILL)
            if isinstance(reason, KeyboardInterrupt):
                raise
            return None


def _outcome(code: int | None) -> str:
    if code is None:
        return "FAILED: over its time limit"
    if code == NO_TESTS:
        return "FAILED: there is no such test"
    return PASSED if code == 0 else f"FAILED: exit {code}"


def _read_figures(path: Path) -> list[dict[str, Any]]:
    if not path.exists():
        return []
    return [json.loads(line) for line in path.read_text().splitlines()]


def _machine() -> str:
    cores = os.cpu_count()
    memory_gib = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return (
        f"{platform.machine()}, {cores} cores, {memory_gib:.0f} GiB, "
        f"Linux {platform.release().partition('-')[0]}, Python {platform.python_version()}"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    names = {name for proof in PROOFS for name in (proof.name, proof.whole, proof.group) if name}
    parser.add_argument("--only", nargs="+", choices=sorted(names), metavar="NAME")
    parser.add_argument("--missing", action="store_true", help="only what has not passed yet")
    parser.add_argument(
        "--stale", action="store_true", help="only what has not passed on this code"
    )
    parser.add_argument("--release", action="store_true", help="only what a release still needs")
    parser.add_argument("--list", action="store_true", help="show the proofs and stop")
    options = parser.parse_args()
    if options.list:
        for proof in PROOFS:
            print(f"{proof.name:16} {proof.shows}")
        return
    results = load_results()
    chosen = [
        proof
        for proof in PROOFS
        if not options.only or {proof.name, proof.whole, proof.group} & set(options.only)
        if not options.missing or results.get(proof.name, {}).get("outcome") != PASSED
        if not options.stale or why_due(results.get(proof.name))
        if not options.release or why_blocking(proof, results)
    ]
    failed = []
    for proof in chosen:
        print(f"--- {proof.name}: {proof.shows}", flush=True)
        result = run(proof, next_seeds(proof, PROOFS, results))
        # Each result is saved at once, so an interruption loses one at most. The file is read
        # anew, because a second run in this checkout may have added its own meanwhile.
        results = with_result(load_results(), proof, result, PROOFS)
        save_results(results)
        if result["outcome"] != PASSED:
            failed.append(proof.name)
    print(f"{len(chosen) - len(failed)} passed, {len(failed)} failed {' '.join(failed)}".rstrip())
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
