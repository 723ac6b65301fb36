"""The producer snapshots of one partition: which there are, and writing the next."""

from __future__ import annotations

from bisect import insort

from logd.storage.cleaner.state import UNKNOWN_END, load_state
from logd.storage.files import is_no_space, write_atomic
from logd.storage.layout import TEMPORARY_SUFFIX, snapshot_path
from logd.storage.log_context import LogContext
from logd.storage.producers import ProducerState, encode_snapshot, load_snapshot
from logd.storage.sidecar import write_sidecar

_NEWEST_KEPT = 3


def load_for_replay(context: LogContext, offset: int, ids_max: int) -> ProducerState | None:
    """Read a snapshot that the batches from `offset` on are to continue; None: it is of no use.

    That includes one with open transactions whose markers the cleaner may have removed since:
    they would stay open.
    """
    path = snapshot_path(context.directory, offset)
    state = load_snapshot(context.files, path, context.identity, offset, ids_max)
    if state is None or not state.transactions.by_producer:
        return state
    forgotten_end = load_state(context.files, context.directory, context.identity).forgotten_end
    return None if forgotten_end == UNKNOWN_END or forgotten_end > offset else state


class SnapshotFiles:
    """`offsets` ascending, one for each file. `newest_end`: where the state was last written."""

    def __init__(self, context: LogContext, offsets: list[int], *, newest_is_end: bool) -> None:
        self._context = context
        self.offsets = offsets
        self.newest_end = offsets[-1] if newest_is_end else -1

    def write(self, producers: ProducerState, end_offset: int, first_base: int) -> None:
        """Write the state at the end of the log; nothing is promised of the file."""
        if self.newest_end == end_offset:
            return
        context = self._context
        # The snapshot at the first segment may be durable, and a write in place would undo that.
        if end_offset != first_base or self._load(end_offset, producers.ids_max) is None:
            data = encode_snapshot(producers, context.identity, end_offset)
            write_sidecar(context.files, snapshot_path(context.directory, end_offset), data)
        self.newest_end = end_offset
        if end_offset not in self.offsets:
            self.offsets.append(end_offset)
        self.prune(first_base)

    def make_durable(self, producers: ProducerState, first_base: int) -> None:
        """Sync a snapshot at `first_base`, before the segments that could rebuild it are deleted.

        On a full disk this does nothing, because the deletion is what makes room.
        """
        state = self._load(first_base, producers.ids_max) or producers.below(first_base)
        if not state:
            return
        context = self._context
        path = snapshot_path(context.directory, first_base)
        if first_base not in self.offsets:
            insort(self.offsets, first_base)
        try:
            write_atomic(context.files, path, encode_snapshot(state, context.identity, first_base))
        except OSError as error:
            if not is_no_space(error):
                raise
            self._unlink(path + TEMPORARY_SUFFIX)

    def prune(self, first_base: int) -> None:
        """Unlink all but the newest snapshots and the one at the first segment."""
        for offset in self.offsets[:-_NEWEST_KEPT]:
            if offset != first_base:
                self.offsets.remove(offset)
                self._unlink(snapshot_path(self._context.directory, offset))

    def _load(self, offset: int, ids_max: int) -> ProducerState | None:
        return load_for_replay(self._context, offset, ids_max) if offset in self.offsets else None

    def _unlink(self, path: str) -> None:
        if self._context.files.exists(path):
            self._context.files.unlink(path)
