"""Deletes backups and unused chunks, as `thinning` and `sweeping` decide. Every call blocks."""

from __future__ import annotations

import contextlib
import re
from dataclasses import dataclass, field
from typing import Final

from logd_wire.errors import DataLossError

from logd.backups import loss_marks, sweeping
from logd.backups.folder import READING, Backup, Folder, chunk_key, manifest_key
from logd.backups.sweeping import GRACE_MS, Unused
from logd.backups.thinning import Keep, kept, kept_for_losses

_STATE: Final = "pruning.json"
_UNUSED: Final = "unused.json"


@dataclass
class _State:
    """What one run tells the next, to spare it reads. Losing it costs only those reads."""

    #: Number and `began_ms` of the backups.
    times: list[tuple[int, int]] = field(default_factory=list)
    swept_ms: int | None = None
    #: How many backups were deleted since the last sweep.
    deleted: int = 0
    may_have_unused: bool = True


def note_unused_chunks(folder: Folder) -> None:
    """Ask for a sweep, because chunks were written that no manifest may name."""
    folder.save(_STATE, folder.recall(_STATE) | {"may_have_unused": True})


def known_times(folder: Folder) -> dict[int, int]:
    """When the backups began, by number, as far as the last pruning has noted it."""
    return dict(_State(**folder.recall(_STATE)).times)


def prune(folder: Folder, newest: Backup, keep: Keep) -> None:
    """Call this after `newest` is committed, under the same lock.

    Raises DataLossError, and deletes no chunk, if a sweep cannot read a manifest that stays.
    """
    state = _State(**folder.recall(_STATE))
    if keep == Keep() and not state.may_have_unused:
        return
    manifests = folder.manifests()
    # By the store's clock, so that a wrong clock on this machine cannot shorten the grace.
    now_ms = manifests[newest.number].modified_ms
    staying = _thin(folder, state, sorted(manifests), newest, keep)
    # Asked after the manifests are deleted: a reader that comes later finds only those that stay.
    if not state.may_have_unused or (has_readers := folder.store.has_readers()):
        return
    grace_ms = GRACE_MS if has_readers is None else 0
    is_worthwhile = not grace_ms and sweeping.is_cheap(state.deleted, len(staying))
    if is_worthwhile or sweeping.is_due(state.swept_ms, now_ms):
        state.swept_ms, state.deleted = now_ms, 0
        try:
            state.may_have_unused = _sweep(folder, staying, now_ms, grace_ms)
        except DataLossError:
            folder.save(_STATE, vars(state))
            raise
        folder.save(_STATE, vars(state))


def _thin(
    folder: Folder, state: _State, numbers: list[int], newest: Backup, keep: Keep
) -> set[int]:
    """Delete the manifests that are not kept, and return the numbers of the others."""
    began_ms = {newest.number: newest.began_ms}
    if keep.days is not None:
        began_ms = dict(state.times) | began_ms
        for number in set(numbers) - began_ms.keys():
            with contextlib.suppress(DataLossError):
                began_ms[number] = folder.load(number).began_ms
    staying = kept(numbers, began_ms, keep)
    marks = loss_marks.marks(folder) if len(staying) < len(numbers) else []
    marked = kept_for_losses(marks, began_ms, keep, is_partial=bool(newest.lacking))
    staying |= marked.intersection(numbers)
    state.times = [each for each in began_ms.items() if each[0] in staying]
    state.deleted += len(numbers) - len(staying)
    state.may_have_unused |= state.deleted > 0
    folder.save(_STATE, vars(state))
    folder.store.delete(manifest_key(each) for each in numbers if each not in staying)
    loss_marks.delete(folder, (mark for mark in marks if mark.number not in staying))
    return staying


def _sweep(folder: Folder, numbers: set[int], now_ms: int, grace_ms: int) -> bool:
    """Delete what none of these backups uses. Returns whether some of it has to wait."""
    store = folder.store
    if any(now_ms - each.modified_ms < grace_ms // 2 for each in store.list(READING)):
        return True
    unused = {x.key: x for x in store.list("logs") if re.fullmatch(r"logs/\w+-\d+/[^/]+", x.key)}
    for number in numbers:
        for name, log in folder.load(number).logs.items():
            for chunk in log.chunks:
                unused.pop(chunk_key(name, chunk), None)
    # No reader needs a note, and no later run may build on one that names unused chunks.
    store.delete([unused.pop(key).key for key in list(unused) if not key.endswith(".log")])
    earlier = {key: Unused(*each) for key, each in folder.recall(_UNUSED).items()}
    expired, waiting = sweeping.sweep(unused.values(), earlier, now_ms, grace_ms)
    store.delete(expired)
    if waiting != earlier:
        folder.save(_UNUSED, waiting)
    return bool(waiting)
