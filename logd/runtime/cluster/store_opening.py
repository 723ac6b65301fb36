"""Opens the metadata log of a data directory, and tells a new one from one that was emptied."""

from __future__ import annotations

from logd_wire.errors import StorageFailedError

from logd.consensus.log_types import HardState
from logd.model.ids import NO_NODE, Term
from logd.runtime.quorum.log_member import LogMember
from logd.runtime.quorum.raft_store import RaftStore, StoredRaftState
from logd.runtime.quorum.voters import voters_of
from logd.storage import DataDirectory, is_no_space


class EmptiedStoreError(StorageFailedError):
    """All of `raft/` is gone, so nothing bounds what the node has promised."""


def open_store(
    directory: DataDirectory, member: LogMember, now_ms: int
) -> tuple[RaftStore, StoredRaftState]:
    """As `RaftStore.open`. A new store gets a hard state, so that a later loss of it shows."""
    store, found = RaftStore.open(
        directory.files, clean=directory.was_clean, now_ms=now_ms, voters_of=voters_of
    )
    if found == StoredRaftState(None, None, ()):
        if directory.meta.has_raft_state:
            raise EmptiedStoreError(
                "raft/ of the data directory is empty: what this node has promised is lost",
                hint=f"run `logd node replace {member.identity.node_id}`, and start the node with "
                "an empty data directory; a single node needs a copy of its directory, or a backup",
                retriable=False,
            )
        state = HardState(Term(0), NO_NODE, member.identity, member.founder)
        store.save(state, (), now_ms)
        found = StoredRaftState(state, None, ())
    try:
        directory.note_raft_state()
    except OSError as error:
        if not is_no_space(error):
            raise
    return store, found
