"""The document of a cluster's client connections, and when a node's loop is saturated."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from logd_client import ClientListing

#: The problem that a node reports while it refuses connections.
CONNECTIONS_FULL: Final = "connections_full"
#: As in the alert LogdLoopIsSaturated.
_BUSY_SHARE_MAX: Final = 0.9


def is_saturated(busy_share: float | None) -> bool:
    return busy_share is not None and busy_share > _BUSY_SHARE_MAX


def connection_count(found: ClientListing) -> int:
    """Of the nodes that have answered, whatever the limit."""
    return sum(node.connections or 0 for node in found.nodes)


def clients_document(found: ClientListing) -> dict[str, Any]:
    return {
        "nodes": [asdict(each) for each in found.nodes],
        "connections": [asdict(each) for each in found.connections],
        "totals": [asdict(each) for each in found.totals],
    }
