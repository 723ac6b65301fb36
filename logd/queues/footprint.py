"""An estimate of the memory that a queue's state takes, without a walk over its jobs."""

from __future__ import annotations

from collections.abc import Callable, Sized
from itertools import islice
from typing import Final, TypeVar

from logd.queues.jobs import Jobs

V = TypeVar("V")

#: A dict's entry with its key and a number; one with a small object.
_ENTRY_BYTES: Final = 110
_OBJECT_BYTES: Final = 250
_PARENT_BYTES: Final = 650
_CHILD_BYTES: Final = 18
_SAMPLES: Final = 16


def state_bytes(state: Jobs) -> int:
    """0 for a queue without jobs and schedules."""
    waiting = state.waiting
    columns = (state.timers, state.expiries, waiting.ranks, waiting.keys, waiting.sizes)
    maps = (state.ids, state.done, state.failed, state.tries, state.removals)
    return (
        len(state.alive) // 2
        + sum(_size(each, 16) for each in columns)
        + sum(_size(each, _OBJECT_BYTES) for each in maps)
        + _of_flows(state)
        + _ENTRY_BYTES * state.leased
        + _sampled(state.progress, lambda value: _OBJECT_BYTES + len(value))
        + 2 * _OBJECT_BYTES * len(state.schedules.by_offset)
    )


def _size(container: Sized, entry_bytes: int) -> int:
    return getattr(container, "nbytes", entry_bytes * len(container))


def _of_flows(state: Jobs) -> int:
    flows, known = state.flows, state.dependencies
    objects = (known.families, known.ties, known.terms, known.doomed, *state.forwards.owed.values())
    return (
        _sampled(flows.parents, lambda parent: _PARENT_BYTES + _CHILD_BYTES * len(parent.policies))
        + _ENTRY_BYTES * len(flows.children)
        + _OBJECT_BYTES * (sum(map(len, objects)) + 2 * len(known.slots))
    )


def _sampled(entries: dict[int, V], size_of: Callable[[V], int]) -> int:
    """The size of all entries, judged by the oldest ones."""
    sizes = [size_of(value) for value in islice(entries.values(), _SAMPLES)]
    return sum(sizes) * len(entries) // len(sizes) if sizes else 0
