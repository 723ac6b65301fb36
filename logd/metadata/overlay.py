"""A large mapping whose copies share most of their entries."""

from __future__ import annotations

from collections.abc import Iterator, MutableMapping, ValuesView
from typing import Final, TypeVar

K = TypeVar("K")
V = TypeVar("V")

#: A smaller dict is copied faster than an overlay is used.
SHARED_MIN: Final = 2_048
#: With more changes than this, a plain dict serves better.
CHANGES_MAX: Final = 512


class Overlay(MutableMapping[K, V]):
    """A few changes on top of a dict that never changes. Its order is that of a dict."""

    __slots__ = ("_base", "_deleted", "_length", "_written")

    def __init__(self, base: dict[K, V]) -> None:
        self._base, self._length = base, len(base)
        self._written: dict[K, V] = {}
        #: Keys of the base. One that is written again stays here, and so moves to the end.
        self._deleted: set[K] = set()

    @property
    def changes(self) -> int:
        return len(self._written) + len(self._deleted)

    def copy(self) -> Overlay[K, V]:
        copy = Overlay(self._base)
        copy._written, copy._deleted = self._written.copy(), self._deleted.copy()
        copy._length = self._length
        return copy

    def merged(self) -> dict[K, V]:
        merged = self._base.copy()
        for key in self._deleted:
            del merged[key]
        merged.update(self._written)
        return merged

    def __contains__(self, key: object) -> bool:
        return key in self._written or (key in self._base and key not in self._deleted)

    def __getitem__(self, key: K) -> V:
        is_changed = key in self._written or key in self._deleted
        return (self._written if is_changed else self._base)[key]

    def __setitem__(self, key: K, value: V) -> None:
        self._length += key not in self
        self._written[key] = value

    def __delitem__(self, key: K) -> None:
        if key not in self:
            raise KeyError(key)
        self._length -= 1
        self._written.pop(key, None)
        if key in self._base:
            self._deleted.add(key)

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[K]:
        return iter(self.merged())

    def values(self) -> ValuesView[V]:
        return self.merged().values()


def copy_for(mapping: dict[K, V] | Overlay[K, V], changes: int) -> dict[K, V] | Overlay[K, V]:
    """A copy that suits so many changes. The original must never change again."""
    if isinstance(mapping, Overlay):
        return mapping.merged() if mapping.changes + changes > CHANGES_MAX else mapping.copy()
    is_shared = len(mapping) >= SHARED_MIN and changes <= CHANGES_MAX
    return Overlay(mapping) if is_shared else mapping.copy()
