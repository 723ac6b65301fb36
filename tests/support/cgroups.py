"""A memory limit that the kernel enforces."""

import os
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.needs import lacking, need_linux
from tests.support.quorum import wait_for


@contextmanager
def limited_cgroup(limit_bytes):
    """A new one below that of this process, whose limits thus stay in force."""
    need_linux("cgroups")
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().split())
    controller, file = ("memory", "limit_in_bytes") if "memory" in own else ("", "max")
    folder = Path("/sys/fs/cgroup", controller, own[controller][1:], f"logd-test-{os.getpid()}")
    try:
        folder.mkdir()
        (folder / f"memory.{file}").write_text(str(limit_bytes))
    except OSError as error:
        with suppress(OSError):
            folder.rmdir()
        lacking(f"this user cannot make a cgroup with a memory limit: {error}")
    try:
        yield folder
    finally:
        wait_for("the cgroup is empty", lambda: not (folder / "cgroup.procs").read_text())
        folder.rmdir()


def entering(cgroup):
    """The start of a command that runs in `cgroup`."""
    return "sh", "-c", 'echo $$ > "$0" && exec "$@"', str(cgroup / "cgroup.procs")
