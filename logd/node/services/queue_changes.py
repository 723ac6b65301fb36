"""Carries out a checked change of a queue's jobs, and puts it into words for the audit log."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from logd.model.work import JobNote
from logd.node.audit import listed
from logd.queues.steps import JobState
from logd.runtime.queues.dispatcher import Dispatcher

_UNSTARTED: Final = (JobState.WAITING, JobState.DELAYED)
_DESTROYING: Final = ("purge", "discard", "discard_failed")
_AUDITED: Final = {
    "purge": "purged {queue} ({states})",
    "discard": "discarded from {queue} at offsets {offsets}",
    "discard_failed": "discarded from the failed jobs of {queue} at offsets {offsets}",
    "cancel": "cancelled the jobs of {queue} at offsets {offsets}",
    "unschedule": "removed schedule {schedule!r} of {queue}",
    "pause": "paused {queue}",
    "resume": "resumed {queue}",
}


class QueueChange(NamedTuple):
    """The checked arguments of `QueueService.change`."""

    action: str
    offsets: Sequence[int]
    states: list[JobState]
    delay_ms: int
    priority: int
    schedule: bytes
    notes: Sequence[JobNote]

    @property
    def destroys(self) -> bool:
        return self.action in _DESTROYING

    def in_words(self, name: str, partition: int) -> str:
        """Empty for a change that is not audited."""
        return _AUDITED.get(self.action, "").format(
            queue=f"queue {name}[{partition}]",
            states=listed(state.value for state in self.states),
            offsets=listed(self.offsets),
            schedule=self.schedule[:200].decode(errors="replace"),
        )


async def apply_change(  # noqa: C901 (its `match` only dispatches)
    dispatcher: Dispatcher, change: QueueChange
) -> int:
    """Return how many jobs are changed, once that is committed."""
    action, offsets, which, delay_ms, priority, schedule, notes = change
    queue, wall_ms, count = dispatcher.queue, dispatcher.clock.wall_ms(), 0
    # A note belongs to the change, so a job that the change skips keeps its note and its place.
    allowed_before = (which or [JobState.FAILED]) if action == "retry" else _UNSTARTED
    is_noted = action in ("retry", "reschedule")
    notes = [n for n in notes if is_noted and queue.state.state_of(n.offset) in allowed_before]
    match action:
        case "retry":
            # BullMQ's retries carry notes, and pass by deduplication as they do on Redis.
            retry = queue.revive if change.notes else queue.retry
            count = retry(offsets, which or [JobState.FAILED], wall_ms)
        case "discard" | "discard_failed":
            count = _discard(
                dispatcher, offsets, which if action == "discard" else [JobState.FAILED]
            )
        case "purge":
            count = sum([await dispatcher.purge(state) for state in which])
        case "cancel":
            count = queue.cancel(offsets, wall_ms)
        case "reschedule":
            count = queue.reschedule(offsets, wall_ms, delay_ms, priority)
        case "detach":
            count = queue.detach(offsets)
        case "throttle":
            queue.throttle(delay_ms, wall_ms)
        case "release":
            count = queue.release(schedule, offsets, wall_ms)
        case "unschedule":
            count = queue.unschedule(schedule, wall_ms)
        case "pause" | "resume":
            queue.pause(paused=action == "pause")
        case _:
            pass
    queue.annotate(notes, wall_ms)
    await dispatcher.commit()
    return count


def _discard(dispatcher: Dispatcher, offsets: Sequence[int], states: Sequence[JobState]) -> int:
    """Without `states`, jobs in any state."""
    queue = dispatcher.queue
    chosen = [each for each in offsets if not states or queue.state.state_of(each) in states]
    count = queue.discard(chosen, dispatcher.clock.wall_ms())
    if count > 1 and not queue.count(JobState.WAITING):
        # At a terminal, `logd queue purge` names the jobs that it has asked about.
        dispatcher.note_purge()
    return count
