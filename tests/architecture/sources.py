"""The files of the repository, as the checks see them."""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).resolve().parent.parent.parent

#: Import name -> folder of every package that is released.
PACKAGES = {
    "logd": "logd",
    "logd_client": "client/logd_client",
    "logd_wire": "client/logd_wire",
    "logd_proto": "client/logd_proto",
}
GENERATED = "client/logd_proto/v1/"

_PRODUCTS = {"build", "dist", "client/build", "client/dist", "bullmq-logd/dist"}
_TEXT_SUFFIXES = {
    ".c",
    ".cfg",
    ".h",
    ".ini",
    ".md",
    ".mjs",
    ".mts",
    ".proto",
    ".py",
    ".pyi",
    ".sh",
    ".toml",
    ".ts",
    ".txt",
    ".yaml",
    ".yml",
}
_TEXT_NAMES = {"Makefile", "Dockerfile", "LICENSE", "run", ".gitignore", ".dockerignore"}


class Violation(NamedTuple):
    """One place that breaks a rule; `line` counts from 1, 0 stands for the whole file."""

    path: str
    line: int
    what: str

    def __str__(self) -> str:
        return f"{self.path}:{self.line}: {self.what}" if self.line else f"{self.path}: {self.what}"


@dataclass(frozen=True)
class Source:
    """A text file; `path` is relative to the repository and uses '/'."""

    path: str
    text: str

    @property
    def tree(self) -> ast.Module:
        """Parsed anew each time: kept trees slow the garbage collector more than parsing takes."""
        return ast.parse(self.text, self.path)

    def mentions(self, *words: str) -> bool:
        """Whether any of `words` occurs; a check need not parse a file without its names."""
        return any(word in self.text for word in words)

    @property
    def lines(self) -> list[str]:
        return self.text.splitlines()


def findings(rule: Callable[[Source], Iterable[Any]], sources: Iterable[Source]) -> list[Any]:
    """Return all that `rule` yields for the sources."""
    return [each for source in sources for each in rule(source)]


def report(violations: list[Violation]) -> str:
    """Return what a failing check prints."""
    return "\n".join(["", *map(str, sorted(violations))])


@cache
def text_files() -> tuple[Source, ...]:
    """Every text file that a person wrote or a tool generated, in the order of the paths."""
    return tuple(sorted(_walk(ROOT), key=lambda source: source.path))


def _walk(folder: Path) -> Iterator[Source]:
    for entry in folder.iterdir():
        if entry.is_dir():
            if not _is_product(entry):
                yield from _walk(entry)
        elif entry.suffix in _TEXT_SUFFIXES or entry.name in _TEXT_NAMES:
            yield Source(entry.relative_to(ROOT).as_posix(), entry.read_text())


def _is_product(folder: Path) -> bool:
    hidden = folder.name.startswith(".") and folder.name not in (".ci", ".github")
    made = folder.name in ("__pycache__", "node_modules") or folder.suffix == ".egg-info"
    return hidden or made or folder.relative_to(ROOT).as_posix() in _PRODUCTS


def python_files(*folders: str) -> list[Source]:
    """Python written by hand below `folders` (all, when none is given)."""
    return [
        source
        for source in text_files()
        if source.path.endswith(".py")
        and not source.path.startswith(GENERATED)
        and (not folders or source.path.startswith(tuple(f"{folder}/" for folder in folders)))
    ]


def product_files() -> list[Source]:
    """Python of what is released: the node and the client."""
    return python_files(*PACKAGES.values())
