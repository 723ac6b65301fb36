"""How to recognise the dead letters of share groups."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

#: Begins the names of the headers that say where a dead letter comes from.
DEAD_LETTER_HEADER: Final = "__dlq.errors."
#: Why some are not sent back.
WHY_BARE: Final = (
    "such a letter only names an offset, because the group lacked "
    "errors.deadletterqueue.copy.record.enable, or the record was too large or gone"
)


def is_bare_letter(key: object, value: object, headers: Iterable[tuple[str, object]]) -> bool:
    """Whether a dead letter has no copy of its record."""
    has_own_headers = any(not name.startswith(DEAD_LETTER_HEADER) for name, _ in headers)
    return key is None and value is None and not has_own_headers
