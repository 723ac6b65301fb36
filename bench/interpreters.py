"""Which Python runs a child process, and whose code it imports."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path

from bench import install

ROOT = Path(__file__).resolve().parent.parent


@dataclass(frozen=True)
class Interpreter:
    """A Python, and the folders that come first on its import path."""

    executable: Path
    path: tuple[Path, ...]
    variables: Mapping[str, str] = field(default_factory=dict)

    def command(self, module: str, *arguments: str) -> list[str]:
        return [str(self.executable), "-P", "-m", module, *arguments]

    def environment(self) -> dict[str, str]:
        """Bytecode is always cached: a run starts hundreds of processes."""
        return {
            "PYTHONPATH": os.pathsep.join(map(str, self.path)),
            "PYTHONDONTWRITEBYTECODE": "",
            **self.variables,
        }


def own() -> Interpreter:
    return of_checkout(ROOT)


def of_checkout(folder: Path) -> Interpreter:
    """The node and the client of a build, with the benchmarks of the working tree."""
    return Interpreter(Path(sys.executable), (folder, folder / "client", ROOT))


def of_peer(library: str) -> Interpreter:
    """The environment of a job library. Raises NotToBeHadError."""
    install.ensure(library)
    return Interpreter(install.clients(library), (ROOT,))


def current_commit() -> str:
    command = ["git", "describe", "--always", "--dirty= with changes", "--exclude=*"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    return done.stdout.strip() or "unknown"


def missing_extensions(folder: Path) -> list[Path]:
    """The extensions that a checkout has sources for, and that are not built for this Python."""
    names = ["client/logd_wire/_speed"]
    if (folder / "logd" / "native").is_dir():
        names.append("logd/native/_compiled")
    paths = (folder / (name + EXTENSION_SUFFIXES[0]) for name in names)
    return [path for path in paths if not path.exists()]
