"""Labels for the names that client libraries give themselves, which can be any text."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

NAMES_MAX: Final = 20
_NAME: Final = re.compile(r"[A-Za-z0-9._-]{1,64}")


class SoftwareLabels:
    """The first `NAMES_MAX` well-formed names keep a series for the life of the process."""

    def __init__(self) -> None:
        self._names: set[str] = set()

    def count(self, listeners: Iterable[Mapping[str, int]]) -> tuple[tuple[str, int], ...]:
        """Sum connections by label: the name, `unknown` for none, or `other`."""
        counts = Counter(dict.fromkeys(("unknown", *self._names), 0))
        for clients in listeners:
            for name, connections in clients.items():
                if len(self._names) < NAMES_MAX and _NAME.fullmatch(name):
                    self._names.add(name)
                counts[name if name in self._names else "other" if name else "unknown"] += (
                    connections
                )
        return tuple(sorted(counts.items()))
