"""The copy-on-write mapping with which replay changes an image."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Generic, TypeVar

K = TypeVar("K")
V = TypeVar("V")


class Table(Generic[K, V]):
    """A mapping of an image, copied before it is changed for the first time."""

    __slots__ = ("_own", "now")

    def __init__(self, mapping: Mapping[K, V]) -> None:
        self.now = mapping
        self._own: dict[K, V] | None = None

    @property
    def own(self) -> dict[K, V]:
        """The copy, to be changed."""
        if self._own is None:
            now = self.now
            # Every change to the cluster comes here: item by item is thirty times as slow.
            self._own = now.copy() if isinstance(now, MappingProxyType) else dict(now)
            self.now = MappingProxyType(self._own)
        return self._own

    def remember(self, key: K, value: V, most: int) -> None:
        """Add the newest of `most` that are kept."""
        own = self.own
        own[key] = value
        if len(own) > most:
            del own[next(iter(own))]
