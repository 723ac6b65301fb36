"""Nodes for the tests of applications; docs/jobs/testing.md is the manual.

`serve` starts a real node for any client. `MemoryCluster` and `run` hold whole nodes inside one
test, with memory files, an in-memory network and a virtual clock.

Every pytest run imports this package for its plugin, so the names load at their first use.
"""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING

__all__ = ["MemoryCluster", "ServedNode", "run", "serve"]

_MODULES = {"MemoryCluster": "cluster", "run": "cluster", "ServedNode": "served", "serve": "served"}

if TYPE_CHECKING:
    from logd.testing.cluster import MemoryCluster, run
    from logd.testing.served import ServedNode, serve
else:

    def __getattr__(name: str) -> object:
        if name in _MODULES:
            # A pytest run that uses no node must not pay for the import.
            from logd.platform import node_support

            if not node_support.RUNS_NODES and name != "ServedNode":
                # The use fails and the import does not, so a suite's other tests still run.
                def refuse(*_: object, **__: object) -> None:
                    raise node_support.no_node(f"logd.testing.{name}")

                return type(name, (), {"__init__": refuse})
            return getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)
        if not name.startswith("_") and find_spec(f"{__name__}.{name}"):
            return import_module(f"{__name__}.{name}")
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
