"""Keeps what a rule has found in each file, so that a later run parses only the changed ones."""

from __future__ import annotations

import os
import pickle
import sys
from collections.abc import Callable, Iterable, Iterator
from hashlib import sha256
from pathlib import Path
from typing import Any

from tests.architecture.sources import ROOT, Source, python_files

_FOLDER = ROOT / "build/rules"


def results(
    rule: Callable[..., Any], sources: Iterable[Source], *arguments: object, folder: Path = _FOLDER
) -> list[Any]:
    """Return `rule(source, *arguments)` for each source, with lists in place of iterators.

    The rule may depend on nothing but its arguments and the code of tests/architecture.
    """
    path = folder / rule.__name__
    version = (sys.version, arguments, list(map(_digest, python_files("tests/architecture"))))
    known = _load(path, version)
    found = []
    for source in sources:
        digest = _digest(source)
        if source.path not in known or known[source.path][0] != digest:
            result = rule(source, *arguments)
            known[source.path] = digest, list(result) if isinstance(result, Iterator) else result
        found.append(known[source.path][1])
    folder.mkdir(parents=True, exist_ok=True)
    # Another run may read the file meanwhile.
    draft = path.with_suffix(f".{os.getpid()}")
    draft.write_bytes(pickle.dumps(version) + pickle.dumps(known))
    draft.replace(path)
    return found


def findings(
    rule: Callable[..., Iterator[Any]], sources: Iterable[Source], *arguments: object
) -> list[Any]:
    """Return all that `rule` yields for the sources."""
    return [each for result in results(rule, sources, *arguments) for each in result]


def _digest(source: Source) -> bytes:
    return sha256(source.text.encode()).digest()


def _load(path: Path, version: object) -> dict[str, tuple[bytes, Any]]:
    try:
        with path.open("rb") as file:
            return pickle.load(file) if pickle.load(file) == version else {}
    except (FileNotFoundError, EOFError, pickle.UnpicklingError):
        return {}
