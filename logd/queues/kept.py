"""Which ended jobs `queue.keep_done` and `queue.keep_failed` may drop."""

from __future__ import annotations

from itertools import islice, takewhile

from logd.model.queue_config import Keep, QueueConfig
from logd.queues.ended import Ended
from logd.queues.state import State
from logd.queues.steps import JobState


def owing_nothing(state: State, ended: Ended, at_most: int) -> int:
    """How many of the oldest jobs precede the first whose report or dead letter has not moved."""
    has_report, pending = state.forwards.has_report, state.pending_dead_letters
    free = takewhile(lambda at: not (has_report(at) or at in pending), ended.oldest_first())
    return len(list(islice(free, at_most)))


def kept_jobs(state: State, config: QueueConfig) -> list[tuple[JobState, Ended, Keep]]:
    """The ended jobs whose oldest may be dropped."""
    done, failed = state.done, state.failed
    has_jobs = done.recent or failed.recent or done.packed[0].chunks or failed.packed[0].chunks
    if state.frozen or not has_jobs:
        return []
    kept = [(JobState.DONE, done, config.keep_done)]
    if failed and not state.move:
        keep, pending = config.keep_failed, len(state.pending_dead_letters)
        if pending and keep.jobs >= 0:
            # Letters that are about to leave displace no job that stays.
            keep = Keep(keep.jobs + pending, keep.age_ms)
        if not pending or owing_nothing(state, failed, 1):
            kept.append((JobState.FAILED, failed, keep))
    return [each for each in kept if owing_nothing(state, each[1], 1)] if state.forwards else kept
