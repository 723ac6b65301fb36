"""A commit's files with their own compiled extensions, kept in a cache."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from pathlib import Path

from bench.interpreters import ROOT, missing_extensions


class CheckoutError(Exception):
    """A commit is unknown, or cannot be built."""


def resolve(revision: str) -> str:
    """The full hash of a branch, a tag or another name of a commit."""
    command = ["git", "rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}"]
    try:
        return _run(ROOT, *command).stdout.strip()
    except CheckoutError as error:
        raise CheckoutError(
            f"{revision!r} is no commit of this clone: check the name, or fetch it"
        ) from error


def build(commit: str, cache: Path) -> Path:
    """The folder of a resolved commit. Only a complete build gets that name."""
    folder = cache.absolute() / f"{commit}-{sys.implementation.cache_tag}"
    if not missing_extensions(folder):
        return folder
    cache.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder.parent) as scratch:
        archive, tree = f"{scratch}/tree.tar", Path(scratch, "tree")
        # Without these, a process of the build imports those of the working tree.
        paths = (".", ":!bench", ":!tools")
        _run(ROOT, "git", "archive", "--prefix=tree/", "--output", archive, commit, "--", *paths)
        _run(tree.parent, "tar", "-xf", archive)
        project = tree if (tree / "logd" / "native").is_dir() else tree / "client"
        built = _run(project, sys.executable, "setup.py", "build_ext", "--inplace")
        # The extensions are optional, so their build also succeeds without a compiler.
        if missing := missing_extensions(tree):
            raise CheckoutError(
                f"{missing[0].name} of {commit[:12]} was not built; it needs a C compiler and "
                f"Python's headers: {built.stderr.strip()[-400:]}"
            )
        tree.rename(folder)
    return folder


def _run(folder: Path, *command: str) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        raise CheckoutError(f"`{' '.join(command)}` failed: {done.stderr.strip()[-400:]}")
    return done
