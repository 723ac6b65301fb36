"""The memory limit of this process's cgroup, and the budgets of a node that fit into it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from logd_wire.limits import MIB

#: The built-in budgets fit from this limit on.
_ROOMY_BYTES: Final = 1024 * MIB
#: What the interpreters of node and cleaner take without any load.
_BASE_BYTES: Final = 128 * MIB
#: The built-in size of each budget, and the least that takes the largest request, in MiB.
BUDGETS_MIB: Final = {
    "limits.produce_bytes": (64, 16),
    "limits.fetch_bytes": (64, 16),
    "limits.memory_queue_bytes": (256, 32),
    "log.cleaner.dedupe.buffer.size": (128, 16),
}


def fitting_budgets(root: Path = Path("/")) -> dict[str, str]:
    """Defaults for a node under the present limit; none if the built-in ones fit."""
    limit = min(_limits(root), default=_ROOMY_BYTES)
    if limit >= _ROOMY_BYTES:
        return {}
    share = (limit - _BASE_BYTES) / (_ROOMY_BYTES - _BASE_BYTES)
    return {
        name: f"{max(int(usual * share), least)}MiB" for name, (usual, least) in BUDGETS_MIB.items()
    }


def _limits(root: Path) -> Iterator[int]:
    """Those of the cgroup and its ancestors, in both versions of cgroups.

    A container may see its own cgroup at the mount point, under whatever path it is listed.
    """
    with suppress(OSError, ValueError):
        for line in (root / "proc/self/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            if controllers not in ("", "memory"):
                continue
            group = Path(path.lstrip("/"))
            name = "memory.limit_in_bytes" if controllers else "memory.max"
            for each in (group, *group.parents):
                # The file is missing without the controller, and says "max" without a limit.
                with suppress(OSError, ValueError):
                    yield int((root / "sys/fs/cgroup" / controllers / each / name).read_text())
