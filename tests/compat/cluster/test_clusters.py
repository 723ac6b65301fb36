"""Three stopped nodes of an earlier release start as this one, with everything in them."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.compat.cluster.contents import check
from tests.compat.cluster.make import stopped_cluster
from tests.compat.folder.test_folders import unpack
from tests.support.quorum import RealCluster
from tests.support.releases import RELEASES


@pytest.mark.parametrize("level", [10, 20])
def test_stored_nodes_start(level: int, tmp_path: Path) -> None:
    """They have other addresses than before, and their group may be years old."""
    unpack(f"level-{level}", tmp_path, Path(__file__).parent)
    settings = {"LOGD__GROUPS__OFFSETS_RETENTION_MS": "36500d"}
    with RealCluster(tmp_path, settings=settings) as cluster:
        check(cluster, level)


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("level", RELEASES, ids=RELEASES.get)
def test_the_nodes_of_every_release_start(level: int, tmp_path: Path) -> None:
    with stopped_cluster(level, tmp_path) as cluster:
        check(cluster, level)
