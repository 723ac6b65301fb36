"""The memory limits of this process's cgroups. Other systems than Linux have none."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from logd.platform.hardware import memory_bytes
from logd.platform.system import IS_LINUX


def machine_memory(root: Path) -> Iterator[int]:
    """Yield the machine's memory, if it is known. It bounds every cgroup."""
    if not IS_LINUX:
        yield from filter(None, [memory_bytes()])
        return
    with suppress(OSError, ValueError, IndexError):
        yield 1024 * int((root / "proc/meminfo").read_text().partition("MemTotal:")[2].split()[0])


def memory_limits(root: Path) -> Iterator[int]:
    """Yield the limits of the cgroup and its ancestors, in both versions of cgroups.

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
