"""How far a group is behind, in records and in time: what is committed against what there is."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import count

from logd_wire.errors import LogdError

from logd.groups import Groups
from logd.model.ids import TopicId, TopicPartitionId
from logd.runtime.pacing import Pausing, pause_if_due
from logd.runtime.peers import Bounds, BoundsAnswer, BoundsQuery


@dataclass(frozen=True, slots=True)
class Position:
    """Where a group is in one partition. `member_id` empty: it is assigned to nobody; `offset`
    -1: nothing is committed."""

    partition: TopicPartitionId
    member_id: str
    offset: int
    #: Offsets beyond `offset` that a share group has finished.
    finished: int = 0


@dataclass(frozen=True, slots=True)
class Lag:
    """How far it is behind. -1: unknown. `lag_ms` is now minus the append time of the first
    unfinished record, 0 when there is none. `error`: why the leader does not say."""

    position: Position
    bounds: Bounds | None
    records: int
    lag_ms: int
    error: LogdError | None
    #: Records that were removed before the group had read them; see `Losses`.
    lost: int = 0


def positions(groups: Groups, group_id: str) -> Pausing[list[Position]]:
    """Every partition that has a committed offset or is assigned, by topic and number.

    The result is as of this call, whatever the machine decides during the pauses.
    """
    return _positions(
        groups.stored_offsets(group_id), groups.owners(group_id), groups.shares.finished(group_id)
    )


def positions_of_many(
    group_ids: Iterable[str], groups: Groups
) -> dict[str, Pausing[list[Position]]]:
    return {group_id: positions(groups, group_id) for group_id in group_ids}


def _positions(
    stored: Iterable[tuple[TopicId, int, int]],
    owners: Iterable[tuple[TopicPartitionId, str]],
    finished: Mapping[tuple[TopicId, int], int],
) -> Pausing[list[Position]]:
    #: Member id and offset, by topic and number. Numbers sort much faster than pairs.
    topics: defaultdict[TopicId, dict[int, tuple[str, int]]] = defaultdict(dict)
    done = count(1)
    for topic_id, number, offset in stored:
        if offset >= 0:
            topics[topic_id][number] = "", offset
        yield from pause_if_due(done)
    for (topic_id, number), member_id in owners:
        _, offset = topics[topic_id].get(number, ("", -1))
        topics[topic_id][number] = member_id, offset
        yield from pause_if_due(done)
    found = []
    for topic_id in sorted(topics):
        for number in sorted(topics[topic_id]):
            at = TopicPartitionId(topic_id, number)
            found.append(Position(at, *topics[topic_id][number], finished.get(at, 0)))
            yield from pause_if_due(done)
    return found


def queries(found: Iterable[Position]) -> list[BoundsQuery]:
    """What is to be asked of the leaders."""
    return [BoundsQuery(each.partition, each.offset) for each in found]


def lags(found: Iterable[Position], answers: Iterable[BoundsAnswer], wall_ms: int) -> list[Lag]:
    """Put together what the coordinator and what the leaders know, one answer each. `wall_ms`: by
    the steady clock, as append times are."""
    pairs = zip(found, answers, strict=True)
    return [_lag(position, answer, wall_ms) for position, answer in pairs]


def _lag(position: Position, answer: BoundsAnswer, wall_ms: int) -> Lag:
    if isinstance(answer, LogdError):
        return Lag(position, None, -1, -1, answer)
    if position.offset < 0:
        return Lag(position, answer, -1, -1, None)
    # What retention took is not to be finished any more; what is not committed yet is not there.
    records = max(answer.high_watermark - max(position.offset, answer.start_offset), 0)
    records -= answer.skipped + (position.finished if position.offset >= answer.start_offset else 0)
    if records <= 0:
        return Lag(position, answer, 0, 0, None)
    appended_ms = answer.append_time_ms
    return Lag(
        position, answer, records, -1 if appended_ms < 0 else max(wall_ms - appended_ms, 0), None
    )
