"""Lets the nodes that start from now on, in this process, pass for those of another release."""

from __future__ import annotations

import pytest

from logd.model.levels import METADATA_VERSION

#: The level of a release after this one.
NEXT = METADATA_VERSION + 1


def as_next_release(patch: pytest.MonkeyPatch) -> None:
    """They read one more level, and have the same floor."""
    for module in ("cluster.formation", "cluster.membership", "quorum.record_codec"):
        patch.setattr(f"logd.runtime.{module}.METADATA_VERSION", NEXT)


def at_level(patch: pytest.MonkeyPatch, level: int, *, reads: int = METADATA_VERSION) -> None:
    """They found a cluster at a level below the floor, and serve it there."""
    for module in ("formation", "membership", "session_keeper"):
        patch.setattr(f"logd.runtime.cluster.{module}.FLOOR_LEVEL", level)
    patch.setattr("logd.metadata.levels.FLOOR_LEVEL", level)
    patch.setattr("logd.metadata.levels.level_of_settings", lambda _: level)
    patch.setattr("logd.runtime.cluster.formation.METADATA_VERSION", level)
    patch.setattr("logd.runtime.cluster.membership.METADATA_VERSION", reads)
