"""Notes of the keys that changed between versions of an immutable mapping.

Whoever follows such a mapping then compares a few keys instead of all.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain
from typing import Final, TypeVar

K = TypeVar("K")

#: The keys that each of the last changes has touched, newest first. A list's identity stands for
#: the version after it. A version that was made in another way has none.
Edits = tuple[list[K], ...]

#: A follower that is more versions behind compares all keys.
_KEPT: Final = 64


def with_edit(edits: Edits[K], touched: Iterable[K]) -> Edits[K]:
    return (list(touched), *edits[: _KEPT - 1])


def touched_since(edits: Edits[K], before: Edits[K], all_keys: Iterable[K]) -> Iterable[K]:
    """At least the keys that came, changed or went, each once."""
    for age, edit in enumerate(edits if before else ()):
        if edit is before[0]:
            return dict.fromkeys(chain.from_iterable(reversed(edits[:age])))
    return dict.fromkeys(all_keys)
