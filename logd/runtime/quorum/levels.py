"""Waiting for the controller's metadata."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import Protocol

from logd.metadata import ClusterImage
from logd.metadata.commands import ClusterLevel, RaiseLevel


class Metadata(Protocol):
    """The cluster's metadata, as far as waiting for it needs it."""

    @property
    def image(self) -> ClusterImage: ...

    def submit(self, command: RaiseLevel, /) -> Awaitable[ClusterLevel]: ...


async def wait_for_metadata(metadata: Metadata) -> None:
    """Wait until this node has all metadata that the controller had."""
    # Asking for a level that the cluster has changes nothing.
    await metadata.submit(RaiseLevel(metadata.image.level))
