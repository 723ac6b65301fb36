"""What the node's own child processes need: their environment, and a cap on their memory."""

from __future__ import annotations

import os
import resource
import sys
from contextlib import suppress
from pathlib import Path


def child_environ() -> dict[str, str]:
    """Ours; after `python -m logd` in a source tree, with the path to that tree."""
    environ = dict(os.environ)
    tree = Path(__file__).parents[2]
    if tree == Path(sys.path[0]):
        paths = (str(tree), environ.get("PYTHONPATH"))
        environ["PYTHONPATH"] = os.pathsep.join(filter(None, paths))
    return environ


def cap_memory(size: int) -> None:
    """Make this process's allocations fail beyond `size` bytes, and leave no core file.

    A lower limit stays. macOS refuses a cap that is this far below its own reservations.
    """
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_AS, (size, size))
