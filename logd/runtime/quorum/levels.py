"""Raising the cluster's level, and waiting for the controller's metadata."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import Protocol

from logd.metadata import ClusterImage
from logd.metadata.commands import ClusterLevel, RaiseLevel


class Metadata(Protocol):
    """The cluster's metadata, as far as raising its level needs it."""

    @property
    def image(self) -> ClusterImage: ...

    def submit(self, command: RaiseLevel, /) -> Awaitable[ClusterLevel]: ...


async def require_level(metadata: Metadata, level: int) -> None:
    """Raise the cluster to `level`, unless it is there.

    Raises LogdError (UNSUPPORTED_VERSION) that names the nodes in the way.
    """
    if metadata.image.level < level:
        await metadata.submit(RaiseLevel(level))


async def wait_for_metadata(metadata: Metadata, *, level: int | None = None) -> None:
    """Wait until this node has all metadata that the controller had, and require `level` too."""
    # Asking for a level that the cluster has changes nothing, and older controllers answer it.
    await metadata.submit(RaiseLevel(metadata.image.level if level is None else level))
