"""The named states of shipping: each way in which a machine begins to rest, and is woken.

* old-epoch-accepted: a follower that knows of a newer leadership confirms new records to the old.
"""

from __future__ import annotations

import sys
from contextlib import ExitStack, contextmanager
from itertools import chain
from types import SimpleNamespace
from unittest.mock import patch

from logd.native import IS_COMPILED
from logd.rpc.peers.replica_codec import unpack_positions
from logd.runtime.replicas.replica import Replica
from logd.runtime.replication.replica_fetcher import _Copying, _LeaderLink
from logd.runtime.replication.replica_reads import FRAME_BYTES
from logd.runtime.replication.replica_server import ReplicaSession
from logd.storage.sync import STAGED_BYTES_MAX

_WAKES_OF_BOTH = (
    "by a broken stream",
    "by a changed set",
    "by a large batch",
    "by a new leader epoch",
    "by a trim",
    "during a sync",
)
_STATES = (
    "chunk shipped",
    "follower rests",
    "leader rests with a chunk under way",
    "leader rests with a dead follower outside the set",
    "leader rests without a chunk under way",
    "leader woken by a chunk that left memory",
    "leader woken by a follower that connects",
    "leader woken by a lagging follower",
    *(f"{role} woken {how}" for role in ("leader", "follower") for how in _WAKES_OF_BOTH),
)
#: Only compiled code ships.
SHIPPING_STATES = _STATES if IS_COMPILED else ()


def _resting_role(replica):
    """Returns "leader" or "follower" while the tail does that work with other nodes."""
    if replica.tail.follows:
        return "follower"
    return "leader" if replica.tail.leads and replica._shipped else None


def _caller():
    """The function that has called a wrapped method."""
    return sys._getframe(3).f_code.co_qualname


class _Notes:
    """Each method wraps the one of its name, which it gets as `call`."""

    def __init__(self, sometimes, problems):
        self._sometimes, self._problems = sometimes, problems
        #: By replica and leader epoch: where the log ended when it heard of the next one.
        self._last_ends = {}

    def _woken(self, replica, how):
        if role := _resting_role(replica):
            self._sometimes(f"{role} woken {how}")

    def rest(self, call, replica):
        rested = replica.tail.leads
        under_way = {node for node, feed in replica.feeds.items() if feed.asked is None}
        call(replica)
        if rested or not _resting_role(replica):
            return
        has_chunk = any(each.node_id in under_way for each, _ in replica._shipped)
        self._sometimes(f"leader rests {'with' if has_chunk else 'without'} a chunk under way")
        if any(node not in replica._node_epochs for node, _ in replica.followers_behind()):
            self._sometimes("leader rests with a dead follower outside the set")

    def wake(self, call, replica):
        if _resting_role(replica) != "leader":
            return call(replica)
        caller, tail, segment = _caller(), replica.tail, replica.log.active_segment
        if tail.own_end < tail.shipped_end:
            self._woken(replica, "during a sync")
        if caller == "Ticks.run":
            self._woken(replica, "by a lagging follower")
        is_unshipped = tail.shipped_end < replica.log.written_end
        if is_unshipped and segment.size - segment.last_position > STAGED_BYTES_MAX:
            self._woken(replica, "by a large batch")
        call(replica)
        if caller == "ReplicaSession._shipped_frames":
            end = replica.log.written_end
            asked = [feed.asked.end_offset for feed in replica.feeds.values() if feed.asked]
            if any(at < end and tail.read(segment, at, 1, end) is None for at in asked):
                self._sometimes("leader woken by a chunk that left memory")
        return None

    def follow(self, call, replica, state, *others):
        if state.leader_epoch != replica.leader_epoch:
            self._last_ends[replica, replica.leader_epoch] = replica.log.written_end
        if _resting_role(replica):
            if state.leader_epoch != replica.leader_epoch:
                self._woken(replica, "by a new leader epoch")
            elif state.isr != replica.state.isr:
                self._woken(replica, "by a changed set")
        call(replica, state, *others)

    def start_moved(self, call, replica):
        self._woken(replica, "by a trim")
        call(replica)

    def follower_at(self, call, replica, node_id, *others):
        if node_id not in replica.state.isr:
            self._woken(replica, "by a follower that connects")
        call(replica, node_id, *others)

    def close(self, call, session):
        for feed in session._feeds.values():
            if feed.partition.tail.leads:
                self._woken(feed.partition, "by a broken stream")
        call(session)

    def _shipped_frames(self, call, session):
        frames, room = call(session)
        if room < FRAME_BYTES:
            self._sometimes("chunk shipped")
        return frames, room

    def _rest(self, call, copying):
        call(copying)
        if copying.partition.tail.follows:
            self._sometimes("follower rests")

    def _wake(self, call, copying):
        partition = copying.partition
        if partition.tail.follows and partition.log.durable_end < partition.log.written_end:
            self._woken(partition, "during a sync")
        call(copying)

    def _append(self, call, copying, chunk, forgotten_end):
        if _caller() == "_Copying._wake" and len(chunk.records) > STAGED_BYTES_MAX:
            self._sometimes("follower woken by a large batch")
        call(copying, chunk, forgotten_end)

    def take(self, call, copying, chunk, now_ms):
        partition = copying.partition
        if partition.tail.follows and chunk.log_start_offset > partition.log.start_offset:
            self._woken(partition, "by a trim")
        call(copying, chunk, now_ms)

    def connection_changed(self, call, copying, *, connected):
        if copying.partition.tail.follows and not connected:
            self._woken(copying.partition, "by a broken stream")
        call(copying, connected=connected)

    def _write(self, call, link, stream):
        def write(positions, encoded):
            for each in chain(positions, *map(unpack_positions, encoded)):
                replica = None if each.stop else link._copying[each.partition].partition
                last_end = self._last_ends.get((replica, each.leader_epoch))
                if last_end is not None and each.end_offset > last_end:
                    self._problems.append(f"old-epoch-accepted: {replica.name}, {each}")
            return stream.write(positions, encoded)

        return call(link, SimpleNamespace(write=write))


_WRAPPED = {
    _LeaderLink: ("_write",),
    Replica: ("rest", "wake", "follow", "start_moved", "follower_at"),
    ReplicaSession: ("close", "_shipped_frames"),
    _Copying: ("_rest", "_wake", "_append", "take", "connection_changed"),
}


@contextmanager
def noting_shipping_states(sometimes, problems):
    def wrapped(note, method):
        return lambda *arguments, **named: note(method, *arguments, **named)

    notes = _Notes(sometimes, problems)
    with ExitStack() as stack:
        for owner, names in _WRAPPED.items() if IS_COMPILED else ():
            for name in names:
                wrapper = wrapped(getattr(notes, name), getattr(owner, name))
                stack.enter_context(patch.object(owner, name, wrapper))
        yield
