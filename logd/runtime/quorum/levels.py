"""Raising the cluster's level, and waiting for the controller's metadata."""

from __future__ import annotations

import logging
from collections.abc import Awaitable
from typing import Protocol

from logd.metadata import ClusterImage
from logd.metadata.commands import ClusterLevel, RaiseLevel

_logger = logging.getLogger("logd.metadata")


class Metadata(Protocol):
    """The cluster's metadata, as far as raising its level needs it."""

    @property
    def image(self) -> ClusterImage: ...

    def submit(self, command: RaiseLevel, /) -> Awaitable[ClusterLevel]: ...


async def require_level(metadata: Metadata, level: int, what: str) -> None:
    """Raise the cluster to `level` for `what`, which the log names, unless it is there.

    Raises LogdError (UNSUPPORTED_VERSION) that names the nodes in the way.
    """
    if metadata.image.level < level:
        await metadata.submit(RaiseLevel(level))
        _logger.info("raised the cluster's level to %d for %s", level, what)


async def wait_for_metadata(metadata: Metadata, *, level: int | None = None) -> None:
    """Wait until this node has all metadata that the controller had, and require `level` too."""
    # Asking for a level that the cluster has changes nothing, and older controllers answer it.
    await metadata.submit(RaiseLevel(metadata.image.level if level is None else level))
