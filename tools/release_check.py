"""List the proofs and published figures that do not hold for the product in this checkout.

The exit code is 1 if any proof has failed, or if a figure or a proof of the release set is missing
or predates a change to the product.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from tools.commits import ROOT, why_stale
from tools.proof import load_results, why_blocking
from tools.proof_rows import Proof, by_row
from tools.proof_table import PROOFS, RELEASE

_BLOCK: Final = re.compile(
    r"^<!-- bench: (.+?) -->$(.*?)^<!-- /bench -->", re.DOTALL | re.MULTILINE
)
_COMMIT: Final = re.compile(r"[Cc]ommit `(.+?)`")
#: These blocks repeat figures of the others, and are written with them.
_DERIVED: Final = ("faster peers", "highlights", "small requests")

#: A name, and why it does not hold; the second is empty if it does.
Verdict = tuple[str, str]


def of_proofs(root: Path, proofs: Sequence[Proof], release: Sequence[str]) -> Iterator[Verdict]:
    results = load_results(root)
    for name, parts in by_row(proofs).items():
        reasons = dict.fromkeys(why_blocking(part, results, root, release) for part in parts)
        if any(reasons) or any(part.name in release for part in parts):
            yield name, "; ".join(filter(None, reasons))


def of_figures(root: Path) -> Iterator[Verdict]:
    pages = (page for each in ("*.md", "bench/*.md", "docs/**/*.md") for page in root.glob(each))
    for page in sorted(pages):
        for name, text in _BLOCK.findall(page.read_text()):
            if name not in _DERIVED:
                reasons = [why_stale(commit, root) for commit in _COMMIT.findall(text)]
                why = "; ".join(filter(None, reasons or ["names no commit"]))
                yield f"{page.relative_to(root)}, {name}", why


def check(
    root: Path = ROOT, proofs: Sequence[Proof] = PROOFS, release: Sequence[str] = RELEASE
) -> bool:
    """Print what does not hold; return whether everything does."""
    kinds = (
        ("proofs", list(of_proofs(root, proofs, release)), "make proof-release"),
        ("sets of figures", list(of_figures(root)), "make bench"),
    )
    for kind, verdicts, remedy in kinds:
        due = [f"  {name}: {why}" for name, why in verdicts if why]
        head = f"{len(verdicts) - len(due)} of {len(verdicts)} {kind} hold for this code"
        print(head + f"; `{remedy}` renews the others:" * bool(due), *due, sep="\n")
    return not any(why for _, verdicts, _ in kinds for _, why in verdicts)


if __name__ == "__main__":
    argparse.ArgumentParser(prog="make release-check", description=__doc__).parse_args()
    sys.exit(0 if check() else 1)
