"""Make the three stopped nodes of a release that later releases must start on.

    python -m tests.compat.cluster.make LEVEL

LEVEL is the release's highest, as in `tests/support/releases.py`. What is kept is never made anew.
"""

from __future__ import annotations

import sys
import tarfile
import tempfile
from pathlib import Path

from tests.compat.cluster.contents import ReleaseCluster, fill
from tests.support.quorum import RealCluster
from tests.support.releases import release


def stopped_cluster(level: int, folder: Path) -> RealCluster:
    """Three nodes that a release has filled. They start as this checkout next."""
    with ReleaseCluster(release(level), folder) as cluster:
        fill(cluster, release(level), level)
        cluster.stop()
    cluster.install(None)
    return cluster


def make(level: int) -> None:
    target = Path(__file__).with_name(f"level-{level}.tar.xz")
    with tempfile.TemporaryDirectory() as scratch:
        nodes = stopped_cluster(level, Path(scratch)).nodes.values()
        with tarfile.open(target, "w:xz") as archive:
            for node in nodes:
                archive.add(node.data_dir, arcname=node.data_dir.name)


if __name__ == "__main__":
    make(int(sys.argv[1]))
