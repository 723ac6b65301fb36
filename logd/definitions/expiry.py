"""The warning that imported queues can expire before their consumers have moved."""

from __future__ import annotations

from typing import Final

from logd.definitions.document import Document
from logd.metadata import ClusterImage
from logd.model.levels import QUEUE_KIND_LEVEL
from logd.model.vhost_access import MOVE_TAG

_NAMED_MAX: Final = 3
#: The list, the field and the key that make a queue expire.
_CAUSES: Final = (("policies", "definition", "expires"), ("queues", "arguments", "x-expires"))


def expiry_warning(image: ClusterImage, document: Document) -> str:
    """Empty if the file lets no queue expire, or if the cluster has suspended expiry."""
    causes = [
        str(entry)
        for section, field, key in _CAUSES
        for entry in document.entries(section)
        if key in entry.get(field, dict, {})
    ]
    cures = []
    # The tag needs no level, but the releases below this one ignore it.
    if any(node.reads < QUEUE_KIND_LEVEL for node in image.nodes.values()):
        cures.append("upgrade every node")
    if not image.access.suspends_expiry:
        cures.append(f"run `logd user tag SHOVEL_USER impersonator {MOVE_TAG}`")
    if not (causes and cures):
        return ""
    more = f" and {len(causes) - _NAMED_MAX:,} more" if len(causes) > _NAMED_MAX else ""
    return (
        "queues without a consumer will expire with their messages, because of "
        f"{', '.join(causes[:_NAMED_MAX])}{more}; to keep them during a move, {' and '.join(cures)}"
    )
