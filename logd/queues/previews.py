"""Which jobs other limits would remove from a queue."""

from __future__ import annotations

from logd.model.previews import Deletions
from logd.model.queue_config import QueueConfig
from logd.queues.decisions import Decisions
from logd.queues.lengths import overflow_count


def with_removed_jobs(
    found: Deletions, queue: Decisions, after: QueueConfig, wall_ms: int
) -> Deletions:
    """Count by the rules of `Queue.advance`. A new TTL applies only to later jobs."""
    state, before = queue.state, queue.config
    expires_sooner = after.expires_ms >= 0 and not 0 <= before.expires_ms <= after.expires_ms
    ends_unused = expires_sooner or (after.auto_delete and not before.auto_delete)
    return found._replace(
        waiting_jobs=overflow_count(state, after),
        done_jobs=state.done.surplus(after.keep_done, wall_ms, len(state.done)),
        failed_jobs=state.failed.surplus(after.keep_failed, wall_ms, len(state.failed)),
        jobs_if_unused=len(state.alive) if ends_unused else 0,
    )
