"""CRC-32C of the package crc32c, without that package's import time.

Its `__init__` imports `importlib.metadata` and `argparse`, about 25 ms for a version string and a
command line. The extension module in it needs neither, so it is loaded on its own.
"""

from __future__ import annotations

import importlib
import importlib.util
from importlib.machinery import PathFinder
from types import ModuleType
from typing import TYPE_CHECKING

__all__ = ["crc32c"]


def _provider() -> ModuleType:
    """The extension module, or the package where that has another layout."""
    package = importlib.util.find_spec("crc32c")
    folders = package.submodule_search_locations if package else None
    spec = PathFinder.find_spec("crc32c._crc32c", folders or [])
    if spec is None or spec.loader is None:
        return importlib.import_module("crc32c")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


if TYPE_CHECKING:
    from crc32c import crc32c
else:
    crc32c = _provider().crc32c
