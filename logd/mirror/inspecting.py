"""`logd mirror status` and `logd mirror run --dry-run`, which change nothing."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, NamedTuple

from logd_wire.errors import UnknownTopicError

from logd.backups.calls import UnavailableError
from logd.metadata import TopicImage
from logd.mirror.choosing import REMEDY, Action, Plan, Selection
from logd.mirror.positions import GroupState, Positions, omissions, unfit
from logd.mirror.source_errors import SourceError
from logd.mirror.source_types import Offsets, Partition
from logd.mirror.target import Lease, Target
from logd.mirror.topic_state import NO_MIRROR, STOPPED, WAITING, TopicState
from logd.mirror.topics import carry_out, ends_of, source_offsets, survey

if TYPE_CHECKING:
    from logd.mirror.source import Source


class PartitionStatus(NamedTuple):
    """The ends of a partition on both sides. None is unknown."""

    partition: int
    end: int
    source_end: int | None = None
    lag: int | None = None


class TopicStatus(NamedTuple):
    """How far a copy is."""

    name: str
    state: TopicState
    #: The process that copies it, or empty.
    holder: str
    partitions: list[PartitionStatus]


class Status(NamedTuple):
    """The copies, and their groups if the source was asked."""

    topics: list[TopicStatus]
    groups: list[GroupState]


class DryRun(NamedTuple):
    """What a mirror would do."""

    plans: list[Plan]
    #: The offsets that each topic spans at the source.
    records: Mapping[str, int]
    groups: list[str]


async def status(
    source: Source | None, target: Target, selection: Selection, warn: Callable[[str], None]
) -> Status:
    await target.calls.connect()
    copies = selection.among(await target.mirrored())
    if missing := selection.names - copies.keys():
        raise UnknownTopicError(f"{min(missing)} is not mirrored", retriable=False)
    leases = await target.leases([topic.topic_id for topic in copies.values()])
    topics = {
        name: await _as_reported(target, topic, leases.get(topic.topic_id))
        for name, topic in copies.items()
    }
    if source is None:
        return Status(list(topics.values()), [])
    plans = await survey(source, target, Selection(copies))
    offsets = await source_offsets(source, plans)
    found = [compared(topics[plan.name], plan, offsets) for plan in plans]
    going = [plan.copy for plan in plans if plan.copy and not plan.reason]
    positions = Positions(target.calls, source, warn)
    groups = await positions.compare(going)
    for line in positions.unread:
        warn(line)
    return Status(found, groups)


async def _as_reported(target: Target, topic: TopicImage, lease: Lease | None) -> TopicStatus:
    if lease is None:
        state = TopicState(WAITING, None, "its leader here does not answer")
        return TopicStatus(topic.name, state, "", [])
    state = TopicState.parse(lease.problem) if lease.holder else TopicState(NO_MIRROR)
    try:
        ends = await ends_of(target, topic)
    except UnavailableError as error:
        state, ends = TopicState(WAITING, None, str(error)), []
    partitions = [PartitionStatus(at, end) for at, end in enumerate(ends)]
    return TopicStatus(topic.name, state, lease.holder, partitions)


def compared(
    topic: TopicStatus, plan: Plan, offsets: Mapping[Partition, Offsets | SourceError]
) -> TopicStatus:
    """The status with what the source says, which was asked after the copy."""
    state, _, problem = topic.state
    if plan.reason or not topic.partitions:
        state = STOPPED if plan.action is Action.STOP else state
        return topic._replace(state=TopicState(state, None, str(plan.reason or problem)))
    ends, partitions = {each.partition: each.end for each in topic.partitions}, []
    for at in range(plan.partitions):
        end, there = ends.get(at, 0), offsets[topic.name, at]
        if isinstance(there, SourceError):
            problem = problem or str(there)
            partitions.append(PartitionStatus(at, end))
            continue
        # A running mirror knows better: it may have moved on since the copy's end was read.
        if state == NO_MIRROR and end and not there.start <= end <= there.high:
            state = STOPPED
            problem = (
                f"the copy of {topic.name}-{at} ends at {end}, and the source's log spans "
                f"{there.start} to {there.high} ({REMEDY})"
            )
        lag = there.high - (end or there.start) if end <= there.high else None
        partitions.append(PartitionStatus(at, end, there.high, lag))
    lags = [each.lag for each in partitions]
    total = None if None in lags else sum(filter(None, lags))
    return topic._replace(state=TopicState(state, total, problem), partitions=partitions)


async def dry_run(
    source: Source, target: Target, selection: Selection, warn: Callable[[str], None]
) -> DryRun:
    await target.connect()
    plans = [
        await carry_out(target, plan, validate_only=True)
        for plan in await survey(source, target, selection)
    ]
    copied = [plan for plan in plans if not plan.reason]
    records = {plan.name: 0 for plan in copied}
    for (name, _), there in (await source_offsets(source, copied)).items():
        if isinstance(there, SourceError):
            warn(str(there))
        else:
            records[name] += there.high - there.start
    listing, groups = await source.groups(), []
    for problem in (*listing.problems, *omissions(listing)):
        warn(str(problem))
    for group, found in sorted((await source.positions(listing.names)).items()):
        if isinstance(found, SourceError):
            warn(str(found))
        elif texts := [it.metadata for (name, _), it in found.committed.items() if name in records]:
            if reason := unfit(group, texts):
                warn(f"group {group}: {reason}")
            groups.append(group)
    return DryRun(plans, records, groups)
