"""Which ended jobs `queue.keep_done` and `queue.keep_failed` may drop."""

from __future__ import annotations

from itertools import islice, takewhile

from logd.model.queue_config import Keep, QueueConfig
from logd.queues.ended import Ended
from logd.queues.state import State
from logd.queues.steps import JobState


def reported(state: State, ended: Ended, at_most: int) -> int:
    """How many of the oldest jobs precede the first child whose report has not moved."""
    has_report = state.forwards.has_report
    free = takewhile(lambda offset: not has_report(offset), ended.oldest_first())
    return len(list(islice(free, at_most)))


def kept_jobs(state: State, config: QueueConfig) -> list[tuple[JobState, Ended, Keep]]:
    """The ended jobs whose oldest may be dropped."""
    if state.frozen:
        return []
    kept = [(JobState.DONE, state.done, config.keep_done)]
    if state.failed and not state.pending_dead_letters:
        kept.append((JobState.FAILED, state.failed, config.keep_failed))
    return [each for each in kept if reported(state, each[1], 1)] if state.forwards else kept
