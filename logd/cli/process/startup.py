"""Start and end of a `logd` process, which cost a short command more than its work does.

`begin` runs before the first import, `load` before the command, `end` after it. Without `begin`,
as in a program that embeds the command line, the other two leave the interpreter alone.
"""

from __future__ import annotations

import atexit
import contextlib
import gc
import importlib
import os
import sys
from collections.abc import Iterable, Iterator

from logd.cli.process import imports

#: Commands that run a node or a console, or applications, keep an ordinary interpreter.
_LONG_RUNNING = frozenset({"serve", "console", "bench", "worker"})
#: The modules of `logd_client` that each command imports before it runs.
_CLIENT_MODULES = {
    "produce": ("producer",),
    **dict.fromkeys(("transaction", "schema", "definitions"), ("admin",)),
    **dict.fromkeys(("consume", "export", "get"), ("admin", "consumer")),
    **dict.fromkeys(("topic", "group", "cluster", "config", "node", "raft", "dev"), ("admin",)),
    **dict.fromkeys(("user", "acl", "security", "whoami", "queue", "exchange"), ("admin",)),
}


class _Process:
    loading = False
    exit_code: int | None = None


def begin() -> None:
    """Make imports cheap. They make many objects and next to no garbage, so the collector rests."""
    _Process.loading = True
    gc.disable()
    # Registered first, it runs after the handlers that close clients and flush logs.
    atexit.register(_skip_teardown)
    if _LONG_RUNNING.isdisjoint(sys.argv):
        imports.shorten()


def load(command: str | None) -> None:
    """Import the client if the top-level `command` uses it, and resume garbage collection."""
    if not _Process.loading:
        return
    _Process.loading = False
    if command in _LONG_RUNNING:
        atexit.unregister(_skip_teardown)
    elif command in _CLIENT_MODULES:
        _load_client(_CLIENT_MODULES[command])
    gc.freeze()
    gc.enable()


def end(exit_code: object) -> None:
    """Let the process end with `exit_code` as soon as its threads and exit handlers are done."""
    if isinstance(exit_code, int):
        _Process.exit_code = exit_code


@contextlib.contextmanager
def without(name: str) -> Iterator[None]:
    """Inside, the optional module `name` counts as not installed, unless it is loaded already."""
    _hide(name)
    try:
        yield
    finally:
        if not sys.modules.get(name):
            del sys.modules[name]


def _hide(name: str) -> None:
    sys.modules.setdefault(name, None)  # type: ignore[arg-type]


def _load_client(modules: Iterable[str]) -> None:
    # The client does its own TLS, and the loop wakes too seldom to repay importing uvloop.
    _hide("uvloop")
    with without("ssl"):
        importlib.import_module("asyncio")
    for name in modules:
        importlib.import_module(f"logd_client.{name}")


def _skip_teardown() -> None:
    """Exit without freeing every object. A stream that fails is left for Python to report."""
    if _Process.exit_code is not None:
        with contextlib.suppress(OSError, ValueError):
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(_Process.exit_code)
