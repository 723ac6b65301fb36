"""Gathers what the cluster knows about the positions of a database."""

from __future__ import annotations

import asyncio
from collections.abc import Container, Mapping

from logd_wire.errors import LogdError, RebalanceError, UnknownTopicError

from logd_client._core.consumer.group_member import Held
from logd_client._core.consumer.partition_reader import PartitionReader, Reset
from logd_client._core.consumer.subscriptions import no_offset
from logd_client._engine.cluster import Cluster
from logd_client._engine.consumer.engine import ConsumerEngine
from logd_client._engine.consumer.probes import probe
from logd_client._engine.coordinator import passes
from logd_client._engine.offsets import Spec, list_offsets
from logd_client._sql.history import Evidence, Receipt, Stamp, Stored
from logd_client._sql.positions import GroupRows, RowKey
from logd_client.values import TopicPartition


class Survey:
    """One attempt to place some partitions. Its methods run on the I/O thread.

    The group is read first, then the database, then the logs. Other members move them in the
    opposite order, so none of the three seems to have gone back.
    """

    def __init__(
        self, engine: ConsumerEngine, group_id: str, readers: Mapping[PartitionReader, Held]
    ) -> None:
        self._engine = engine
        self._group_id = group_id
        self._readers = {reader.tp: reader for reader in readers}
        self.keys = {held.tp: key_of(group_id, held) for held in readers.values()}
        self._committed: dict[TopicPartition, int] = {}
        #: Partitions that cannot be placed for now. They keep no other waiting.
        self.postponed: dict[TopicPartition, LogdError] = {}

    async def ask_group(self) -> None:
        assert self._engine.group is not None
        try:
            found, missing = await self._engine.group.offsets.look_up_entries(self._readers)
        except LogdError as error:
            found, missing = {}, dict.fromkeys(self._readers, error)
        for tp, problem in missing.items():
            self._postpone(tp, problem)
        for tp, entry in found.items():
            self._committed[tp], reader = entry.offset, self._readers[tp]
            if not reader.metadata and Receipt.parse(entry.metadata):
                # A commit must not erase the receipt, even if the run ends with an error.
                reader.metadata = entry.metadata

    async def ask_logs(
        self, rows: GroupRows, sought: Container[TopicPartition]
    ) -> dict[TopicPartition, Evidence]:
        """`sought`: the application has said where these begin. Raises HistoryError."""
        cluster, group = self._engine.cluster, self._engine.config.group
        assert group is not None
        starts, ends, readable_ends = await asyncio.gather(
            self._offsets(Spec.earliest()),
            self._offsets(Spec.latest()),
            self._offsets(Spec.latest(), committed=self._engine.config.fetch.read_committed),
        )
        found: dict[TopicPartition, Evidence] = {}
        for tp, reader in self._readers.items():
            if self._is_gone(tp):
                self._postpone(tp, UnknownTopicError(f"topic {tp.topic!r} was deleted"))
            if self._is_gone(tp) or tp in self.postponed:
                continue
            evidence = found[tp] = Evidence(
                f"group {self._group_id!r}, {tp.topic}[{tp.partition}]",
                rows.position(self.keys[tp], tp.topic),
                cluster.metadata.cluster_id,
                starts[tp],
                ends[tp],
                self._committed.get(tp, -1),
                Receipt.parse(reader.metadata),
                group.auto_commit,
            )
            if evidence.stored.next < 0:
                is_settled = tp in sought or (reader.sought and reader.position == evidence.start)
                is_known = bool(rows.stored)
                first = None if is_settled else evidence.lost_position(knows_group=is_known)
                if first is None:
                    first = _first_offset(reader, evidence, readable_ends[tp])
                first = min(first, evidence.end)
                evidence.stored = Stored(first, Stamp(evidence.cluster_id, first))
                evidence.receipt = Receipt(first, first)
        spots = [(tp, offset) for tp, each in found.items() for offset in each.offsets_to_probe()]
        for (tp, offset), answer in (await probe(cluster, spots)).items():
            if isinstance(answer, LogdError):
                self._postpone(tp, answer)
            else:
                found[tp].probed[offset] = answer
        return {tp: each for tp, each in found.items() if tp not in self.postponed}

    async def _offsets(self, spec: Spec, *, committed: bool = False) -> dict[TopicPartition, int]:
        cluster = self._engine.cluster
        answers = await list_offsets(
            cluster,
            {tp: spec for tp in self._readers if tp not in self.postponed},
            timeout_ms=cluster.config.request_timeout_ms,
            read_committed=committed,
        )
        offsets = {}
        for tp, answer in answers.items():
            if isinstance(answer, LogdError):
                self._postpone(tp, answer)
            else:
                offsets[tp] = answer.offset
        return offsets

    def _is_gone(self, tp: TopicPartition) -> bool:
        """Whether its topic is deleted, or is another one by now. Its reader deals with that."""
        state = self._engine.cluster.metadata.topic(tp.topic)
        if state is None or state.error is not None:
            return state is not None and isinstance(state.error, UnknownTopicError)
        return (
            state.topic_id.hex() != self.keys[tp].topic_id or tp.partition not in state.partitions
        )

    def _postpone(self, tp: TopicPartition, error: LogdError) -> None:
        if not (passes(error) or isinstance(error, RebalanceError | UnknownTopicError)):
            raise error
        self._engine.cluster.stale_topics[tp.topic] = None
        # The group's partitions exist, or are taken away: the metadata may be behind.
        if self._readers[tp].assigned_id or not self._is_gone(tp):
            self.postponed[tp] = error


async def lacks(cluster: Cluster, tp: TopicPartition, stamp: Stamp) -> bool:
    """Whether the log has another record than the stamp's, or ends before its position."""
    timeout_ms = cluster.config.request_timeout_ms
    ends = await list_offsets(
        cluster, {tp: Spec.latest()}, timeout_ms=timeout_ms, read_committed=False
    )
    if isinstance(end := ends[tp], LogdError):
        raise end
    if 0 <= stamp.offset < end.offset:
        [found] = (await probe(cluster, [(tp, stamp.offset)])).values()
        if isinstance(found, LogdError):
            raise found
        if found.is_control or found.fingerprint:
            return found.fingerprint != stamp.fingerprint
    return stamp.next > end.offset


def key_of(group_id: str, held: Held) -> RowKey:
    return RowKey(group_id, held.topic_id.hex(), held.tp.partition)


def _first_offset(reader: PartitionReader, evidence: Evidence, readable_end: int) -> int:
    """Where a consumer without a database would begin."""
    if (position := reader.position) is not None:
        return position
    if evidence.committed >= 0 and not reader.resets:
        return evidence.committed
    if reader.reset is Reset.ERROR:
        raise no_offset(reader)
    return evidence.start if reader.reset is Reset.EARLIEST else readable_end
