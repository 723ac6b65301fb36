"""The journal in a simulation of whole nodes: its size, its named states, and damage beside it."""

from __future__ import annotations

from contextlib import ExitStack, contextmanager
from unittest.mock import patch

from logd.storage import Journal, Ledger, Replay, remove_tree
from logd.storage.memory_files import UNBOUNDED

#: None, one that fills, and the default.
JOURNAL_SIZES = ("0", "4KiB", "32MiB")
#: Each is reached when its method returns None or False.
_METHODS = {
    "journal checkpoint": (Journal, "forget_sealed"),
    "journal floor written": (Ledger, "append_floor"),
    "journal full": (Journal, "make_room"),
    "journal replayed": (Replay, "restore"),
}
JOURNAL_STATES = tuple(_METHODS)
_restore = Replay.restore


@contextmanager
def noting_journal_states(sometimes):
    def noting(state, method):
        def noted(*arguments):
            result = method(*arguments)
            if result is None or result is False:
                sometimes(state)
            return result

        return noted

    with ExitStack() as stack:
        for state, (owner, name) in _METHODS.items():
            stack.enter_context(patch.object(owner, name, noting(state, getattr(owner, name))))
        yield


def replay_now(files):
    """Leave the files as a start does that crashes after its replay; the node must not run.

    Damage that follows is real: no journal repairs it.
    """
    faults = files.before, files.sync_fails, files.write_limit, files.capacity
    files.before, files.sync_fails, files.write_limit, files.capacity = None, None, None, UNBOUNDED
    try:
        replay = Replay(files, Ledger.read(files, "ledger").floors)
        _restore(replay, replay.logs)
        for entry in files.list_dir(""):
            if entry.name.endswith(".expected"):
                files.unlink(entry.name)
        remove_tree(files, "journal")
        files.sync_dir("")
    finally:
        files.before, files.sync_fails, files.write_limit, files.capacity = faults
