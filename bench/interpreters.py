"""Which Python runs a child process, and whose code it imports."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path

from bench import install

ROOT = Path(__file__).resolve().parent.parent
_VENV_PYTHON = ".venv/bin/python"


@dataclass(frozen=True)
class Interpreter:
    """A Python, and the folders that come first on its import path."""

    executable: Path
    path: tuple[Path, ...]
    variables: Mapping[str, str] = field(default_factory=dict)

    def command(self, module: str, *arguments: str) -> list[str]:
        return [str(self.executable), "-P", "-m", module, *arguments]

    def environment(self) -> dict[str, str]:
        """Bytecode is always cached: a session starts hundreds of processes."""
        return {
            "PYTHONPATH": os.pathsep.join(map(str, self.path)),
            "PYTHONDONTWRITEBYTECODE": "",
            **self.variables,
        }


def own() -> Interpreter:
    return Interpreter(Path(sys.executable), (ROOT, ROOT / "client"))


def of_peers(part: str = "clients") -> Interpreter:
    return Interpreter(install.clients(part), (ROOT,))


def of_checkout(folder: Path) -> Interpreter:
    """Node, command line and client of another checkout. Without a `.venv`, on this Python."""
    python = folder / _VENV_PYTHON
    return Interpreter(python if python.exists() else own().executable, (folder, folder / "client"))


def driving_checkout(folder: Path) -> Interpreter:
    """The drivers of this checkout with the client of another one."""
    return Interpreter(of_checkout(folder).executable, (ROOT, folder / "client"))


def missing_extensions(folder: Path) -> list[Path]:
    """The extensions that a checkout has sources for, and that are not built for this Python."""
    names = ["client/logd_wire/_speed"]
    if (folder / "logd" / "native").is_dir():
        names.append("logd/native/_compiled")
    paths = (folder / (name + EXTENSION_SUFFIXES[0]) for name in names)
    return [path for path in paths if not path.exists()]


def checkout_argument(text: str) -> Path:
    """The value of `--baseline`."""
    folder = Path(text).resolve()
    if not (client := folder / "client" / "logd_client").exists():
        raise argparse.ArgumentTypeError(f"{client} is missing: name a checkout of this project")
    # In pure Python, the baseline would lose for that reason alone.
    if not (folder / _VENV_PYTHON).exists() and (missing := missing_extensions(folder)):
        raise argparse.ArgumentTypeError(
            f"{missing[0]} is missing: run `{sys.executable} setup.py build_ext --inplace` "
            f"in {folder}, or `make demo` to give it an environment of its own"
        )
    return folder
