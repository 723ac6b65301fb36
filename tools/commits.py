"""The commit that a result comes from, and whether the product has changed since."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Final

from logd_wire.words import counted

ROOT: Final = Path(__file__).resolve().parent.parent
#: What users install and deploy, as Git's pathspecs.
PRODUCT: Final = (
    *("logd", "client", "proto", "bullmq-logd", "cluster"),
    *("pyproject.toml", "setup.py", "constraints.txt", ":!*.md"),
)
#: Proofs and benchmarks write these, so a run must not count them as changes for the next one.
_PAGES: Final = (":!docs", ":!*.md")
_UNCOMMITTED: Final = " and changes"


def _git(root: Path, *arguments: str) -> list[str] | None:
    """The lines of the output; None if the command fails."""
    command = ["git", *arguments]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False)
    return done.stdout.splitlines() if done.returncode == 0 else None


def current_commit(root: Path = ROOT) -> str:
    """Name the checkout's code. Ask before a run, because the checkout may move during it."""
    (commit,) = _git(root, "rev-parse", "--short=12", "HEAD") or ["unknown"]
    return commit + _UNCOMMITTED * bool(_git(root, "status", "--porcelain", "--", ".", *_PAGES))


def why_stale(commit: str, root: Path = ROOT) -> str:
    """Say why a result of `commit` is none of the checkout's product; empty if it is one."""
    if commit.endswith(_UNCOMMITTED):
        return "comes from uncommitted code"
    changed = _git(root, "diff", "--name-only", "--end-of-options", commit, "--", *PRODUCT)
    if changed is None:
        return f"comes from commit {commit}, which this clone does not have"
    changed += _git(root, "ls-files", "--others", "--exclude-standard", "--", *PRODUCT) or []
    return f"{commit} predates changes to {counted(len(changed), 'file')}" if changed else ""
