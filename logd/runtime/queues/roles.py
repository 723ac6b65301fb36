"""Which records of a batch are schedules, jobs of flows, or reports."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from logd_wire import Buffer, iter_records, job_headers
from logd_wire.errors import InvalidRecordError

from logd.model.levels import CONTROLS_LEVEL, FLOOR_LEVEL, FLOWS_LEVEL
from logd.model.queue_config import QueueConfig
from logd.queues.arrivals import Amendment, Declaration, Options, Outbound, Role
from logd.runtime.pacing import Pausing, unpaced
from logd.runtime.queues import chains, flows
from logd.runtime.queues.fields import CHECKED_AT_ONCE, Fields
from logd.runtime.queues.flows import FlowContext
from logd.runtime.queues.job_terms import TERM_HEADERS, read_terms
from logd.runtime.queues.options import options_of
from logd.runtime.queues.schedules import declaration_of, with_first_tick
from logd.runtime.replicas.batch_checks import size_of

#: They mean something in one partition only, so a dead letter leaves them behind.
ROLE_HEADERS: Final = (
    job_headers.OF_FLOWS
    | job_headers.OF_SCHEDULES
    | TERM_HEADERS
    | {job_headers.NOTE, job_headers.PLACE, job_headers.KIND, job_headers.SENT_BY}
)
_KINDS: Final = ("job", "schedule", "child", "report", "amendment")
#: The search for the tick of a cron line that rarely fires takes a millisecond.
SCHEDULES_AT_ONCE: Final = 2
#: So many records of a move are made, or read by their target, in one step of the loop.
MOVED_AT_ONCE: Final = 64


class Demand(NamedTuple):
    """What a batch asks of a queue to which it sends children: the highest values."""

    partition: int = 0
    record_bytes: int = 0
    #: Whether the end of a job removes other jobs of the queue.
    removes: bool = False
    #: A child may join a job of the queue, whose result its parent then gets.
    joins: bool = False


#: Raises LogdError unless a producer may add a batch with roles, whose children go to these queues.
Admit = Callable[[Mapping[str, Demand]], None]


def produced_roles(batch: Buffer, context: FlowContext, admit: Admit) -> dict[int, Role]:
    """Check a producer's batch. Raises LogdError."""
    records = _fields(batch)
    roles = unpaced(_produced_roles(records, context))
    demands = _demands(records[at] for at, role in roles.items() if isinstance(role, Outbound))
    if roles:
        admit(demands)
    return roles


def check_produced(
    batch: Buffer, options: Options, context: FlowContext, admit: Admit
) -> Iterable[None]:
    """Give `options` the roles of a producer's batch; returns the steps of that which are left.

    A large batch of flows is admitted first, because only a refusal at once lets its connection
    wait for metadata. Raises LogdError, and so do the steps.
    """
    records = _fields(batch) if options.size > CHECKED_AT_ONCE else []
    if not (demands := _demands(each for each in records if job_headers.TO in each.values)):
        options.roles = produced_roles(batch, context, admit)
        return ()
    admit(demands)

    def steps() -> Iterator[None]:
        options.roles = yield from _produced_roles(records, context)

    return steps()


def _produced_roles(records: list[Fields], context: FlowContext) -> Pausing[dict[int, Role]]:
    for fields in records:
        _check_produced(fields)
    return (yield from _roles(records, context))


def _demands(children: Iterable[Fields]) -> dict[str, Demand]:
    by_place: dict[tuple[bytes | None, ...], list[Fields]] = {}
    for fields in children:
        place = fields.values.get(job_headers.TO), fields.values.get(job_headers.PARTITION)
        by_place.setdefault(place, []).append(fields)
    demands: dict[str, Demand] = {}
    for same in by_place.values():
        queue, partition, _ = flows.destination_of(same[0])
        most = demands.get(queue, Demand())
        size = max(size_of(each.record) for each in same)
        joins = most.joins or any(job_headers.JOIN in each.values for each in same)
        demands[queue] = Demand(
            max(most.partition, partition), max(most.record_bytes, size), joins=joins
        )
    return demands


def admit_terms(options: Options, queue: str, admit: Admit | None) -> None:
    """Read and check a batch's deduplications and removals. Raises LogdError."""
    trimmed = read_terms(options, queue)
    if admit is not None:
        admit(dict.fromkeys(trimmed, Demand(removes=True)))
    elif not options.is_forwarded:
        raise InvalidRecordError("only producers may set the headers of deduplication and removal")


def senders_of(batch: Buffer) -> frozenset[bytes]:
    """As `Options.sent_by`: empty if any job is not from a handler. A root stands for its flow."""
    queues = set()
    for record in iter_records(batch):
        headers = dict(record.headers)
        if queue := headers.get(job_headers.SENT_BY):
            queues.add(queue)
        elif job_headers.TO not in headers:
            return frozenset()
    return frozenset(queues)


def _check_produced(fields: Fields) -> None:
    if job_headers.FROM in fields or fields.get(job_headers.KIND) == b"report":
        raise fields.refusal(
            "is a report, or a child that a node has sent on",
            "only nodes write logd-kind=report and logd-from; leave out the headers of flows",
        )


def has_many_schedules(batch: Buffer) -> bool:
    """Whether `check_schedules` is to check the batch, which then has no flow."""
    count = 0
    for record in iter_records(batch):
        headers = dict(record.headers)
        if not job_headers.OF_FLOWS.isdisjoint(headers):
            return False
        count += headers.get(job_headers.KIND) == b"schedule"
    return count > SCHEDULES_AT_ONCE


def check_schedules(
    batch: Buffer, options: Options, context: FlowContext, wall_ms: Callable[[], int]
) -> Iterator[None]:
    """Give `options` the roles of a batch, and yield between the steps. Raises LogdError.

    It also finds each first tick, because a batch arrives in the queue in one step.
    """
    roles = options.roles = dict[int, Role]()
    for index, record in enumerate(iter_records(batch)):
        _check_produced(fields := Fields(record, index))
        if isinstance(role := _single(fields, context), Declaration):
            roles[index] = with_first_tick(role, wall_ms())
        if index % SCHEDULES_AT_ONCE == 0:
            yield


def check_forwarded(batch: Buffer, options: Options, context: FlowContext) -> Iterator[None]:
    """As `check_schedules`, for the batch of a move. Each of its records stands alone."""
    roles = options.roles = dict[int, Role]()
    for index, record in enumerate(iter_records(batch)):
        if index % MOVED_AT_ONCE == 0:
            yield
        if role := _single(Fields(record, index), context):
            roles[index] = role


def forwarded_roles(batch: Buffer, context: FlowContext) -> dict[int, Role]:
    """For a batch that a node has made or checked. Raises InvalidRecordError."""
    return unpaced(_roles(_fields(batch), context))


def stored_options(
    batch: Buffer, config: QueueConfig, context: FlowContext, level: int = FLOOR_LEVEL
) -> Options:
    """For a batch that was stored at `level`. Headers that meant nothing then still do not."""
    options = options_of(batch, config)
    if options.with_terms and level >= CONTROLS_LEVEL:
        with contextlib.suppress(InvalidRecordError):
            read_terms(options, context.topic)
    if level < CONTROLS_LEVEL:
        options.placements = None
    if options.is_marked and level >= FLOWS_LEVEL:
        with contextlib.suppress(InvalidRecordError):
            options.roles = forwarded_roles(batch, context)
    return options


def _fields(batch: Buffer) -> list[Fields]:
    return [Fields(record, index) for index, record in enumerate(iter_records(batch))]


def _roles(records: list[Fields], context: FlowContext) -> Pausing[dict[int, Role]]:
    start, roles = 0, dict[int, Role]()
    if records and chains.is_link(records[0]):
        return dict(enumerate(chains.roles_of_chain(records)))
    while start < len(records):
        first, end = records[start], start + 1
        if job_headers.CHILDREN in first and job_headers.FROM not in first:
            while end < len(records) and job_headers.TO in records[end]:
                end += 1
            yield from _check_flow(records[start:end])
            found = yield from flows.roles_of_flow(records[start:end], context)
            roles.update(enumerate(found, start))
        elif role := _single(first, context):
            roles[start] = role
        yield from first.pause()
        start = end
    return roles


def _check_flow(records: list[Fields]) -> Pausing[None]:
    root = records[0]
    if job_headers.TO in root or job_headers.PARENT in root:
        raise _stray(root)
    for fields in records:
        yield from fields.pause()
        own = "adoption" if job_headers.ADOPTER in root else "job"
        fields.word(job_headers.KIND, [own] if fields is root else ["child", "job"])
        _check_untimed(fields)


def _single(fields: Fields, context: FlowContext) -> Role | None:
    if chains.is_link(fields):
        raise fields.refusal("is a chain among other records", "send it in a batch with its job")
    kind = fields.word(job_headers.KIND, _KINDS)
    if kind == "amendment" or job_headers.AMENDS in fields:
        return Amendment(fields.number(job_headers.AMENDS, 0, 2**62))
    if kind == "report":
        return flows.role_of_report(fields)
    if job_headers.FROM in fields:
        return flows.role_of_child(fields, context)
    if kind == "child" or job_headers.TO in fields or job_headers.PARENT in fields:
        raise _stray(fields)
    if job_headers.ADOPTER in fields:
        raise fields.invalid(
            job_headers.CHILDREN, "the children that the job at logd-adopter takes"
        )
    if kind == "schedule":
        return declaration_of(fields)
    _check_untimed(fields)
    return None


def _check_untimed(fields: Fields) -> None:
    if job_headers.CRON in fields or job_headers.EVERY in fields:
        raise fields.refusal(
            "has a timing, and is no schedule", "set logd-kind=schedule, outside of a flow"
        )


def _stray(fields: Fields) -> InvalidRecordError:
    return fields.refusal(
        "is a child, and does not follow its parent",
        "send a whole flow in one batch, and set logd-to on all but its first record",
    )
