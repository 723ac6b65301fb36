"""The decisions of a queue; proto/logd/v1/queue_record.proto explains the fields.

A step says all that applying it needs, so a log replays alike under any settings.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final, NamedTuple

from logd.model.work import JobFailure, JobNote, JobProgress, JobRetry

#: In a field of `Rescheduled`.
UNCHANGED: Final = -1


class JobState(StrEnum):
    """Where a job is in its life. Of a job that is gone, the queue remembers nothing."""

    WAITING = "waiting"
    LEASED = "leased"
    DELAYED = "delayed"
    FAILED = "failed"
    DONE = "done"
    GONE = "gone"
    HELD = "held"
    #: A schedule, which is no job.
    SCHEDULED = "scheduled"


class Outcome(StrEnum):
    """What a parent knows of a child. Checkpoints store the position of a member."""

    PENDING = "pending"
    DONE = "done"
    #: It may be retried.
    FAILED = "failed"
    #: It has failed or never arrived, and cannot be retried.
    GONE = "gone"
    #: It was removed before its end.
    DISCARDED = "discarded"


class Kind(StrEnum):
    """What a queue forwards. The moves of one kind do not wait for those of another."""

    TICK = "tick"
    CHILD = "child"
    REPORT = "report"


class Member(NamedTuple):
    """A job of a flow. A parent has a policy and a place for each child."""

    offset: int
    flow: int
    is_child: bool
    policies: bytes = b""
    places: bytes = b""
    queues: tuple[bytes, ...] = ()
    is_open: bool = False
    #: The rest is for open flows. A hash of its id; with `flow` it identifies its list of children.
    name: int = 0
    addresses: tuple[bytes, ...] = ()
    labels: tuple[bytes, ...] = ()
    join: bytes = b""


class Claim(NamedTuple):
    """A new job's hold on a deduplication id. `until_ms` is 0 if it lasts until the job's end."""

    offset: int
    id: bytes
    until_ms: int


class Arrived(NamedTuple):
    """The step by which records become jobs. A column is empty, or has one value each."""

    at_ms: int
    first: int
    size: int
    delays: tuple[int, ...] = ()
    ranks: tuple[int, ...] = ()
    lives: tuple[int, ...] = ()
    keys: tuple[int, ...] = ()
    ids: tuple[bytes, ...] = ()
    sizes: tuple[int, ...] = ()
    #: No column: only the jobs that are in flows.
    members: tuple[Member, ...] = ()
    removals: tuple[bytes, ...] = ()
    #: No column: only the jobs that have a deduplication id.
    claims: tuple[Claim, ...] = ()


class Due(NamedTuple):
    """The step by which the first delayed jobs begin to wait."""

    size: int


class Leased(NamedTuple):
    """The step by which a session gets waiting jobs."""

    at_ms: int
    offsets: tuple[int, ...]
    session: int
    attempt: int
    timeout_ms: int
    period_ms: int
    counts_for_keys: bool = False
    is_pulled: bool = False
    no_ack: bool = False


class Progressed(NamedTuple):
    """The step that records what running jobs report."""

    at_ms: int
    jobs: tuple[JobProgress, ...]


class Settled(NamedTuple):
    """The step by which leased jobs are done."""

    at_ms: int
    offsets: tuple[int, ...]
    session: int
    results: tuple[bytes, ...]
    kept: bool
    started_ms: tuple[int, ...] = ()


class Retried(NamedTuple):
    """The step by which a worker gives jobs back, to run again."""

    at_ms: int
    jobs: tuple[JobRetry, ...]
    session: int


class Returned(NamedTuple):
    """The step by which leased jobs wait again without an answer. `lost`: it counts as a loss."""

    at_ms: int
    offsets: tuple[int, ...]
    session: int
    lost: bool
    #: In place of `offsets`: jobs that stay leased, and whose charges are refunded.
    unstarted: tuple[int, ...] = ()


class Failed(NamedTuple):
    """The step by which jobs become dead letters. `owed`: they go to the dead letter exchange."""

    at_ms: int
    jobs: tuple[JobFailure, ...]
    session: int = 0
    lost: bool = False
    owed: bool = False


class MoveTarget(NamedTuple):
    """A partition of a queue, and what a move sends to it."""

    queue_id: bytes
    offsets: tuple[int, ...]
    partition: int = 0


class Moving(NamedTuple):
    """The step that begins a move of dead letters, and fixes its targets and producer epoch."""

    at_ms: int
    offsets: tuple[int, ...]
    producer_id: int
    producer_epoch: int
    targets: tuple[MoveTarget, ...]


class Moved(NamedTuple):
    """The step that ends a move. The jobs that it names are gone, and the others stay failed."""

    at_ms: int
    offsets: tuple[int, ...]
    #: These have taken jobs that stay pending for other targets. Level 18.
    targets: tuple[MoveTarget, ...] = ()


class Revived(NamedTuple):
    """The step by which an operator lets done or failed jobs wait again."""

    at_ms: int
    offsets: tuple[int, ...]
    #: Only for events: the state of each job before.
    states: tuple[str, ...] = ()


class Discarded(NamedTuple):
    """The step by which an operator removes jobs that are not leased."""

    at_ms: int
    offsets: tuple[int, ...]
    #: As in `Revived`.
    states: tuple[str, ...] = ()


class Dropped(NamedTuple):
    """The step that removes the first jobs of one state."""

    state: JobState
    size: int


class Paused(NamedTuple):
    """The step that stops or resumes leasing."""

    paused: bool
    #: After a restore: until it resumes, the queue also removes nothing and sends nothing.
    frozen: bool = False


class Throttled(NamedTuple):
    """The step that stops leasing until a time, apart from `Paused`. With 0 it ends that."""

    at_ms: int
    until_ms: int


class Cancelled(NamedTuple):
    """The step by which leased jobs are to stop. Their holders keep them until they answer."""

    at_ms: int
    offsets: tuple[int, ...]


class Rescheduled(NamedTuple):
    """The step by which waiting or delayed jobs get a new due time or priority."""

    at_ms: int
    offsets: tuple[int, ...]
    delay_ms: int
    priority: int


class Amended(NamedTuple):
    """The step by which the value of a record replaces the data of a job."""

    at_ms: int
    offset: int
    job: int


class Noted(NamedTuple):
    """The step by which jobs get notes, or other places among the waiting jobs."""

    at_ms: int
    jobs: tuple[JobNote, ...]


class Woken(NamedTuple):
    """The step that tells readers of events that jobs with the placement `later` begin to wait."""

    at_ms: int
    offsets: tuple[int, ...]
    was_delayed: bool


class Announced(NamedTuple):
    """The step that carries a client's own event to the queue's readers."""

    at_ms: int
    data: bytes


class Measured(NamedTuple):
    """The step from which on the queue counts its ends by minute, and keeps so many minutes."""

    minutes: int


class Declared(NamedTuple):
    """The step by which a record becomes the schedule of its name, unless that is the same."""

    offset: int
    name: bytes
    digest: int
    next_ms: int


class Chained(NamedTuple):
    """The step by which a record becomes the chain of its name. The jobs in `offsets` are gone."""

    offset: int
    name: bytes
    next_ms: int
    ticks: int
    offsets: tuple[int, ...]


class Unscheduled(NamedTuple):
    """The step that removes a schedule."""

    offset: int


class ScheduleTick(NamedTuple):
    """The tick whose job a schedule owes, and its next one; 0: none."""

    offset: int
    tick_ms: int
    next_ms: int


class Ticked(NamedTuple):
    """The step by which schedules advance."""

    at_ms: int
    ticks: tuple[ScheduleTick, ...]
    #: The schedules that leave out a tick to avoid an overlap.
    skipped: tuple[int, ...] = ()


class Staged(NamedTuple):
    """The step by which the records behind the root of a flow are owed to their queues."""

    root: int
    first: int
    policies: tuple[bytes, ...]


class Report(NamedTuple):
    """A record that tells a parent the outcome of one child."""

    offset: int
    parent: int
    place: int
    outcome: Outcome
    error: str


class Reported(NamedTuple):
    """The step by which parents take reports. It may end their hold."""

    at_ms: int
    reports: tuple[Report, ...]


class Adopted(NamedTuple):
    """The step by which a job takes the children that a record lists, if it can."""

    parent: int
    member: Member


class Notice(NamedTuple):
    """A record that tells the parent in an open flow the outcome of one child."""

    offset: int
    listing: int
    place: int
    outcome: Outcome
    #: The child has never become a job.
    is_refused: bool = False


class Notified(NamedTuple):
    """The step by which the parents in open flows take reports."""

    notices: tuple[Notice, ...]


class Held(NamedTuple):
    """The step by which a worker gives jobs back, until their children let them start."""

    at_ms: int
    offsets: tuple[int, ...]
    session: int


class Released(NamedTuple):
    """The step by which parents in open flows wait or are delayed, because of their children."""

    at_ms: int
    offsets: tuple[int, ...]
    delays: tuple[int, ...]
    #: How many of the parents that were to start it deals with.
    size: int


class Detached(NamedTuple):
    """The step by which children in open flows leave their parents."""

    offsets: tuple[int, ...]


class Orphaned(NamedTuple):
    """The step by which parents give up the children in a deleted queue."""

    at_ms: int
    queue_id: bytes


class Forwarding(NamedTuple):
    """The step that begins a move of owed records, and fixes its targets and producer epoch."""

    at_ms: int
    offsets: tuple[int, ...]
    kind: Kind
    producer_id: int
    producer_epoch: int
    targets: tuple[MoveTarget, ...]


class Forwarded(NamedTuple):
    """The step that ends such a move. Children that no queue has taken owe a report."""

    kind: Kind
    refused: tuple[int, ...]


class Removed(NamedTuple):
    """The step by which ended jobs go, for the rules of those that the step before has ended."""

    offsets: tuple[int, ...]


class Deduplicated(NamedTuple):
    """The step that drops a record because a job holds its deduplication id, until `until_ms`."""

    at_ms: int
    offset: int
    id: bytes
    holder: int
    until_ms: int
    #: The record would have replaced a delayed holder.
    is_late: bool


class Deferred(NamedTuple):
    """The step by which a record becomes the successor of a running job. `jobs` has one entry."""

    at_ms: int
    id: bytes
    holder: int
    jobs: tuple[Arrived, ...]
    #: A `Placement`, for the time when it becomes a job.
    placement: str


class Admitted(NamedTuple):
    """The step by which successors become jobs, because the step before has ended the holders."""

    at_ms: int
    offsets: tuple[int, ...]
    delays: tuple[int, ...]


class Replaced(NamedTuple):
    """The step that removes a delayed job, for the record that takes its deduplication id."""

    at_ms: int
    offset: int
    id: bytes
    holder: int


class Freed(NamedTuple):
    """The step that frees deduplication ids, which have expired or which a caller gives up."""

    ids: tuple[bytes, ...]


Step = (
    Arrived
    | Due
    | Leased
    | Progressed
    | Settled
    | Retried
    | Returned
    | Failed
    | Revived
    | Discarded
    | Dropped
    | Paused
    | Moving
    | Moved
    | Throttled
    | Cancelled
    | Rescheduled
    | Amended
    | Noted
    | Woken
    | Announced
    | Measured
    | Declared
    | Chained
    | Unscheduled
    | Ticked
    | Staged
    | Reported
    | Orphaned
    | Adopted
    | Notified
    | Held
    | Released
    | Detached
    | Forwarding
    | Forwarded
    | Removed
    | Deduplicated
    | Deferred
    | Admitted
    | Replaced
    | Freed
)


class ClockMark(NamedTuple):
    """How a queue's time relates to the steady clock; see `QueueTurn` for the fields."""

    lag_ms: int = 0
    steps: int = 0
    stepped_ms: int = 0
    behind_ms: int = 0
    cluster: bytes = b""


class Turn(NamedTuple):
    """The steps that are logged together, as one control batch."""

    number: int
    seen_end: int
    checkpoint: int
    steps: tuple[Step, ...]
    #: Of a turn that is read from the log.
    clock: ClockMark = ClockMark()
