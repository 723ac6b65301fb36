"""Plants a bug into a copy of the source, and runs a checker on the copy."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from tests.support.codec_build import build_node

ROOT = Path(__file__).resolve().parents[2]


@dataclass(frozen=True)
class Bug:
    """A deliberate defect: in `file`, `planted` replaces `original`.

    `python -m` with `command` must then fail, and report `verdict`, a regular expression.
    """

    name: str
    file: str
    original: str
    planted: str
    command: str
    verdict: str

    def source(self) -> str:
        """Return the text of the file with the bug."""
        text = (ROOT / self.file).read_text()
        if (count := text.count(self.original)) != 1:
            raise ValueError(
                f"{self.file} has {self.original!r} {count} times, not once: "
                f"update {self.name!r} in tests/planted/bugs.py"
            )
        return text.replace(self.original, self.planted)

    def plant(self, copy: Path) -> None:
        """Copy the product and the tests into the folder `copy`, with the bug."""
        # Bytecode is copied too, because compiling takes longer than most searches.
        # Files that another process is still writing end in a number.
        ignored = shutil.ignore_patterns("*.pyc.*", "node_modules")
        for folder in ("logd", "client", "tests", "tools"):
            shutil.copytree(ROOT / folder, copy / folder, ignore=ignored)
        shutil.copy(ROOT / "pyproject.toml", copy)
        path = copy / self.file
        path.write_text(self.source())
        for bytecode in path.parent.glob(f"__pycache__/{path.stem}.*"):
            bytecode.unlink()
        if self.file.startswith("logd/native/") and path.suffix == ".c":
            build_node(copy)


def run(command: str, root: Path) -> subprocess.CompletedProcess[str]:
    """Run `python -m` with `command` on the source in `root`."""
    path = os.pathsep.join([str(root), str(root / "client")])
    return subprocess.run(
        [sys.executable, "-m", *command.split()],
        cwd=root,
        env={**os.environ, "PYTHONPATH": path},
        capture_output=True,
        text=True,
        check=False,
    )
