"""How much a batch is needed for a backlog to shrink. It decides what a node that is short of
memory refuses first."""

from __future__ import annotations

from enum import Enum, auto

from logd.queues.arrivals import Adoption, Amendment, Declaration, Options, Role
from logd.queues.chains import Link, LinkedJob
from logd.queues.jobs import Jobs
from logd.queues.steps import Member


class Urgency(Enum):
    """The kinds of batches, in the order in which they are refused."""

    NEW_JOBS = auto()
    #: It adds state, and a worker or an accepted flow waits for it.
    AWAITED = auto()
    #: Handlers have sent it, and their jobs cannot end before it is stored.
    FOLLOW_UP = auto()
    #: It is never refused.
    ESSENTIAL = auto()


def urgency_of(batch: Options, state: Jobs) -> Urgency:
    if batch.are_dead_letters:
        return Urgency.ESSENTIAL
    roles = (batch.roles or {}).values()
    if batch.is_forwarded:
        # Children can stay with their root for as long as this queue's workers have other jobs.
        can_wait = state.waiting and any(isinstance(role, Member) for role in roles)
        return Urgency.AWAITED if can_wait else Urgency.ESSENTIAL
    if batch.sent_by:
        return Urgency.FOLLOW_UP
    if len(roles) < batch.size:
        return Urgency.NEW_JOBS
    if all(_replaces(role, state) for role in roles):
        return Urgency.ESSENTIAL
    is_awaited = any(isinstance(role, Adoption | Declaration | Link) for role in roles)
    return Urgency.AWAITED if is_awaited else Urgency.NEW_JOBS


def _replaces(role: Role, state: Jobs) -> bool:
    if isinstance(role, Declaration | Link):
        return role.name in state.schedules.names
    return isinstance(role, Amendment | LinkedJob)
