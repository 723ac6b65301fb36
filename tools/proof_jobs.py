"""Cut the proofs into jobs for a CI host that ends a job after six hours; print them as JSON.

Each job has a `name`, and in `only` the value for `make proof ONLY=`.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence

from tools.proof import load_results
from tools.proof_rows import HOUR_S, Proof, Result
from tools.proof_table import PROOFS

#: The rest of the six hours is for the install, and for a proof that runs into its limit.
JOB_S = 4 * HOUR_S
#: The host's machine may be so many times slower than that of the recorded results.
SLOWDOWN = 2


def expected_s(proof: Proof, proofs: Sequence[Proof], results: Mapping[str, Result]) -> float:
    """Estimate from the proof's last run, else from like parts of seeds, else take its limit."""
    alike = [proof]
    if proof.first_seed and proof.name not in results:
        alike = [each for each in proofs if each.whole == proof.whole and each.first_seed]
    recorded = [results.get(each.name, {}) for each in alike]
    seconds = [each["seconds"] for each in recorded if each.get("outcome") == "passed"]
    return min(proof.limit_s, SLOWDOWN * max(seconds, default=proof.limit_s))


def cut(proofs: Sequence[Proof], results: Mapping[str, Result]) -> list[list[Proof]]:
    """Fill jobs in the order of the table. A proof that may take longer than `JOB_S` runs alone."""
    jobs: list[list[Proof]] = []
    left_s = 0.0
    for proof in proofs:
        needed_s = expected_s(proof, proofs, results)
        if needed_s > left_s or not jobs:
            jobs.append([])
            left_s = JOB_S
        jobs[-1].append(proof)
        left_s -= needed_s
    return jobs


def main() -> None:
    jobs = []
    for job in cut(PROOFS, load_results()):
        names = [proof.name for proof in job]
        title = names[0] if len(names) == 1 else f"{names[0]} to {names[-1]}"
        jobs.append({"name": title, "only": " ".join(names)})
    print(json.dumps(jobs))


if __name__ == "__main__":
    main()
