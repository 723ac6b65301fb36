"""Rewrites the metadata of a stopped node so that it serves alone. See decision 101.

`meta.json` says `recovering` from the first change to the last. No node starts on such a directory,
and a repeated recovery completes it. Partition logs are never written.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final, Literal

from logd_wire.errors import ConfigError, StorageFailedError

from logd.consensus.log_types import HardState, Identity, LogPoint, SnapshotMeta
from logd.metadata import ClusterImage, NodeImage, PartitionImage, replay
from logd.metadata.recovery import recovered
from logd.model.ids import NO_NODE, ClusterId, DirectoryId, LogIndex, NodeId, Term
from logd.runtime.quorum.hard_state import HARD_STATE, decode_hard_state
from logd.runtime.quorum.image_codec import encode_image
from logd.runtime.quorum.raft_damage import damage_in
from logd.runtime.quorum.raft_store import start_over
from logd.runtime.quorum.salvage import salvage
from logd.runtime.quorum.snapshots import Snapshot, stored_snapshots
from logd.runtime.quorum.voters import to_voters
from logd.storage import DataDirectory, Files, Ledger, Replay, join, read_all
from logd.storage.data_dir import LEDGER, PARTITIONS, Standing

#: Keeps the logs whose topics were lost with damaged metadata. No node deletes from it.
ORPHANS: Final = "orphans"
RECOVERY_ID_BYTES: Final = 8

CopyState = Literal["in sync", "behind", "damaged", "missing"]


@dataclass(frozen=True, slots=True)
class PartitionCopy:
    """The survivor's copy of one partition, as far as the survivor knows."""

    topic: str
    partition: int
    state: CopyState
    end_offset: int


@contextlib.contextmanager
def open_recovery(files: Files) -> Iterator[Recovery]:
    """Lock and read a data directory. Raises ConfigError and StorageFailedError."""
    directory = DataDirectory.open_stopped(files)
    try:
        yield Recovery(directory)
    finally:
        directory.close(clean=False)


class Recovery:
    """The plan of one directory's recovery. Only `carry_out` writes."""

    def __init__(self, directory: DataDirectory) -> None:
        meta = directory.meta
        if meta.cluster_id is None or not meta.has_raft_state:
            raise _holds_nothing()
        self._directory = directory
        self._files = directory.files
        self.identity = Identity(
            ClusterId(meta.cluster_id), NodeId(meta.node_id), DirectoryId(meta.directory_id)
        )
        self.found = salvage(self._files, self.identity.cluster_id)
        if not self.found.end.index:
            raise _holds_nothing()
        self._image = self._with_survivor(self.found.image)
        #: The nodes whose data directories are given up.
        self.others = [node for n, node in sorted(self._image.nodes.items()) if n != meta.node_id]

    def _with_survivor(self, image: ClusterImage) -> ClusterImage:
        node_id, directory_id = self.identity.node_id, self.identity.directory_id
        own = image.nodes.get(node_id)
        if own is not None and own.directory_id == directory_id:
            return image
        if directory_id in image.removed or not self.found.unreadable:
            raise ConfigError(
                f"this data directory is not the one that its cluster knows as node {node_id}",
                hint="it was removed, or has never joined: recover another node",
            )
        epoch = image.last_node_epoch + 1
        return replay(image, [NodeImage(node_id, directory_id, bytes(16), "", "", "", epoch, True)])

    @property
    def is_needed(self) -> bool:
        """False for a node that starts and serves alone as it is."""
        is_member = self._directory.meta.standing is Standing.MEMBER
        return bool(self.others or not is_member or damage_in(self._files))

    def copies(self) -> list[PartitionCopy]:
        """All partitions of the cluster, by topic name and number."""
        ledger = Ledger.read(self._files, LEDGER)
        ends = ledger.ends | Replay(self._files, ledger.floors).raised_ends(ledger.ends)
        ends = {key: ends.get(key, 0) for key in self._directory.partitions()}
        copies = []
        for topic in self._image.topics_by_name():
            name = self._image.shown_name(topic.name)
            for state in topic.partitions:
                end = ends.get((topic.topic_id, state.partition))
                held = "missing" if end is None else self._state_of(state)
                copies.append(PartitionCopy(name, state.partition, held, end or 0))
        return copies

    def _state_of(self, state: PartitionImage) -> CopyState:
        if self.identity.node_id in state.damaged:
            return "damaged"
        return "in sync" if self.identity.node_id in (*state.isr, *state.eligible) else "behind"

    def orphans(self) -> list[str]:
        """The paths of the logs that the metadata does not know, which a start would discard."""
        known = {
            (topic.topic_id, state.partition)
            for topic in self._image.topics.values()
            for state in topic.partitions
        }
        return [
            path
            for key, path in self._directory.partitions().items()
            if key not in known and key[0] not in self._image.deleted
        ]

    def carry_out(self, recovery_id: bytes, now_ms: int) -> None:
        """Make the node its cluster's only member; `recovery_id` is random. Raises OSError."""
        directory = self._directory
        image = recovered(self._image, self._image.nodes[self.identity.node_id])
        point = self._next_point()
        snapshot = Snapshot(SnapshotMeta(point, to_voters(image.voters)), encode_image(image))
        directory.note_lineage(directory.meta.lineage, Standing.RECOVERING)
        self._keep_orphans()
        state = HardState(point.term, NO_NODE, self.identity, founder=False)
        start_over(self._files, state, snapshot, now_ms)
        directory.note_lineage(directory.meta.lineage + recovery_id, Standing.MEMBER)

    def _next_point(self) -> LogPoint:
        """A point beyond all that is stored, so that its snapshot counts as the newest."""
        points = [self.found.end, *(point for point, _ in stored_snapshots(self._files))]
        term = max(point.term for point in points)
        with contextlib.suppress(StorageFailedError, FileNotFoundError):
            term = max(term, decode_hard_state(read_all(self._files, HARD_STATE)).term)
        return LogPoint(Term(term + 1), LogIndex(max(point.index for point in points) + 1))

    def _keep_orphans(self) -> None:
        files = self._files
        for path in self.orphans():
            if not files.exists(ORPHANS):
                files.make_dir(ORPHANS)
            files.sync_dir("")
            files.rename(path, join(ORPHANS, path.rpartition("/")[2]))
            files.sync_dir(ORPHANS)
            files.sync_dir(PARTITIONS)


def _holds_nothing() -> ConfigError:
    return ConfigError(
        "the data directory holds no metadata of a cluster",
        hint="name the data directory of the node that has survived",
    )
