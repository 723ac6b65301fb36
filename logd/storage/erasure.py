"""Takes the records of erased keys out of batches.

Every batch keeps its head, if necessary without records. Offsets, sequences and transactions thus
stay as they are, and all replicas end up with the same batches.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from operator import itemgetter

from logd_wire import BatchHeader, Buffer, filter_batch, iter_headers, iter_keys
from logd_wire.errors import LogdError

from logd.model.erasure import ErasureRule, erased_among

_KEY = itemgetter(1)


@dataclass(slots=True)
class Erasing:
    """The open erasures of one log. All its views share it, also those that were taken earlier."""

    #: What must not enter the log.
    rules: tuple[ErasureRule, ...] = ()
    #: Those for which the log is not rewritten yet, so that its reads are filtered.
    hidden: tuple[ErasureRule, ...] = ()


def holds_erased(
    buffer: Buffer, at: int, header: BatchHeader, rules: Sequence[ErasureRule]
) -> set[bytes]:
    """The erased keys in a verified batch. LogdError: its records cannot be read."""
    if header.is_control or not header.records_count:
        return set()
    sets = [rule.keys for rule in rules if rule.covers(header.base_offset, header.leader_epoch)]
    return erased_among(map(_KEY, iter_keys(buffer, at, verify=False)), sets) if sets else set()


def without_keys(buffer: Buffer, at: int, keys: set[bytes]) -> bytes:
    """What is left of a batch. Raises as `filter_batch`."""
    return filter_batch(buffer, at, lambda _offset, key, _has_value: key not in keys)


def erased(batches: bytes, rules: Sequence[ErasureRule], *, is_strict: bool = False) -> bytes:
    """Whole batches without the erased records; the same object if they have none.

    A batch that cannot be read stays, so that it fails where it would without an erasure. With
    `is_strict`, it raises LogdError.
    """
    if not rules:
        return batches
    parts, copied = [], 0
    for at, header in iter_headers(batches):
        with nullcontext() if is_strict else suppress(LogdError):
            if keys := holds_erased(batches, at, header, rules):
                parts += [batches[copied:at], without_keys(batches, at, keys)]
                copied = at + header.size
    return b"".join([*parts, batches[copied:]]) if parts else batches
