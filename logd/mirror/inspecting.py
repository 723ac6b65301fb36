"""`logd mirror status` and `logd mirror run --dry-run`, which change nothing."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, NamedTuple

from logd_wire.errors import UnknownTopicError

from logd.backups.calls import UnavailableError
from logd.backups.choosing import find_topic
from logd.metadata import TopicImage
from logd.mirror.choosing import REMEDY, Action, Plan, Selection
from logd.mirror.copied_topic import CopiedTopic
from logd.mirror.positions import GroupState, Positions, omissions, unfit
from logd.mirror.readers import Deletion, Readers, ReadersBehindError
from logd.mirror.skips import SEPARATE, Skips
from logd.mirror.source_errors import SourceError
from logd.mirror.source_types import Offsets, Partition
from logd.mirror.target import Lease, Target
from logd.mirror.topic_state import NO_MIRROR, STOPPED, WAITING, TopicState, uncopied_in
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
    has_copy: bool = True

    @property
    def is_unhealthy(self) -> bool:
        return self.state.state == STOPPED or (self.state.state == WAITING and not self.has_copy)


class Status(NamedTuple):
    """The topics, and their groups if the source was asked."""

    topics: list[TopicStatus]
    groups: list[GroupState]
    #: The selected topics that are left out by design.
    skipped: list[Plan]


class DryRun(NamedTuple):
    """What a mirror would do."""

    plans: list[Plan]
    #: The offsets that each topic spans at the source.
    records: Mapping[str, int]
    groups: list[str]


async def status(
    source: Source | None, target: Target, selection: Selection | None, warn: Callable[[str], None]
) -> Status:
    """Without a selection, it covers all copies, and what the running mirrors select."""
    await target.calls.connect()
    topics, plans = await _reported(target, selection or Selection(["*"])), []
    if source:
        asked = selection or Selection(topics)
        plans = await Skips(source, target, asked).judged(await survey(source, target, asked))
    copies = {name for name, topic in topics.items() if topic.has_copy}
    if selection and (missing := selection.names - copies):
        reasons = {plan.name: f": {plan.reason}" for plan in plans if plan.reason}
        lines = (f"{name} is not mirrored{reasons.get(name, '')}" for name in sorted(missing))
        raise UnknownTopicError("; ".join(lines), retriable=False)
    if source is None:
        return Status(list(topics.values()), [], [])
    offsets = await source_offsets(source, (plan for plan in plans if plan.copy))
    readers, found, skipped = Readers(source, target), [], []
    for plan in plans:
        if plan.name in copies:
            # Unless the user has selected it, another cluster's copy is not this source's matter.
            is_other = selection is None and plan.action is Action.SKIP
            topic = compared(
                topics[plan.name], plan._replace(is_harmless=True) if is_other else plan, offsets
            )
            found.append(await _unless_overtaken(target, readers, topic, plan, offsets))
        elif plan.is_harmless:
            skipped.append(plan)
        else:
            tried = await carry_out(target, plan, validate_only=True)
            found.append(_without_copy(tried, topics.get(plan.name)))
    uncopied = {it.name for it in found if it.state.state == STOPPED or not it.has_copy}
    uncopied |= {plan.name for plan in skipped if plan.reason is SEPARATE}
    return Status(found, await _groups(source, target, plans, uncopied, warn), skipped)


async def _reported(target: Target, selection: Selection) -> dict[str, TopicStatus]:
    """What the leases say. Any of them may name a selected topic that has none."""
    mirrored = await target.mirrored()
    leases = await target.leases([topic.topic_id for topic in mirrored.values()])
    topics = {
        name: await _as_reported(target, topic, leases.get(topic.topic_id))
        for name, topic in selection.among(mirrored).items()
    }
    for holder, text in leases.values():
        for name, state in uncopied_in(text).items():
            said = TopicState(
                state, None, "it is selected and not copied; the mirror's log says why"
            )
            if name in selection and name not in topics:
                topics[name] = TopicStatus(name, said, holder, [], has_copy=False)
            elif name in topics and topics[name].state.state == NO_MIRROR:
                topics[name] = topics[name]._replace(state=said)
    return dict(sorted(topics.items()))


def _without_copy(plan: Plan, reported: TopicStatus | None) -> TopicStatus:
    if plan.reason:
        problem = f"it is not copied: {plan.reason}"
        state = TopicState(STOPPED if plan.is_stopped else WAITING, None, problem)
    else:
        state = reported.state if reported else TopicState(NO_MIRROR, None, "it has no copy yet")
    return TopicStatus(plan.name, state, reported.holder if reported else "", [], has_copy=False)


async def _unless_overtaken(
    target: Target,
    readers: Readers,
    topic: TopicStatus,
    plan: Plan,
    offsets: Mapping[Partition, Offsets | SourceError],
) -> TopicStatus:
    """Where no mirror runs, say what one would do about offsets that the source has deleted."""
    if topic.state.state != NO_MIRROR or plan.reason or plan.copy is None:
        return topic
    for at, end, _, _ in topic.partitions:
        if isinstance(there := offsets[topic.name, at], Offsets) and 0 < end < there.start:
            start = (await target.read(plan.copy.topic_id, at)).start_offset
            deletion = Deletion(CopiedTopic.of(plan.copy), at, start, end, there.start)
            try:
                await readers.check(deletion)
                problem = f"a mirror will skip {deletion}, which the source has deleted"
            except ReadersBehindError as error:
                state = TopicState(STOPPED, topic.state.lag, f"{topic.name}-{at}: {error}")
                return topic._replace(state=state)
            except SourceError as error:
                problem = f"the source has deleted {deletion}, and {error}"
            topic = topic._replace(
                state=topic.state._replace(problem=f"{topic.name}-{at}: {problem}")
            )
    return topic


async def _groups(
    source: Source,
    target: Target,
    plans: list[Plan],
    uncopied: Collection[str],
    warn: Callable[[str], None],
) -> list[GroupState]:
    """A group must not pass for copied while one of its topics is left out."""
    going = {plan.name: plan.copy for plan in plans if plan.copy and not plan.reason}
    held_up = {*uncopied, *(plan.name for plan in plans if plan.copy)} - going.keys()
    positions = Positions(target.calls, source, warn)
    groups = await positions.compare(going.values())
    for line in positions.unread:
        warn(line)
    shown = {each.group for each in groups}
    for group, names in sorted(positions.topics_of.items()):
        groups += (
            GroupState(group, it, "failed", "the topic is not being copied")
            for it in names & held_up
        )
        absent = sorted(it for it in names - held_up if not find_topic(target.calls.image, it))
        if absent and group in shown:
            warn(f"group {group[:255]!r} also reads topics that have no copy: {', '.join(absent)}")
    return sorted(groups)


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
        state = STOPPED if plan.is_stopped else state
        return topic._replace(state=TopicState(state, None, str(plan.reason or problem)))
    ends, partitions = {each.partition: each.end for each in topic.partitions}, []
    for at in range(plan.partitions):
        end, there = ends.get(at, 0), offsets[topic.name, at]
        if isinstance(there, SourceError):
            problem = problem or str(there)
            partitions.append(PartitionStatus(at, end))
            continue
        # A running mirror knows better: it may have moved on since the copy's end was read.
        if state == NO_MIRROR and end > there.high:
            state = STOPPED
            problem = (
                f"the copy of {topic.name}-{at} ends at {end}, and the source's log spans "
                f"{there.start} to {there.high} ({REMEDY})"
            )
        lag = there.high - max(end, there.start) if end <= there.high else None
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
