"""The pages of queues and jobs, and their actions."""

from __future__ import annotations

from typing import Final

from logd.console.queues import actions, failures, job, pages
from logd.console.web import get, post

ROUTES: Final = [
    get("/queues", pages.queues, live_s=3),
    get("/queues/{name}", pages.queue, live_s=3),
    get("/queues/{name}/failures", failures.all_groups, live_s=1),
    get("/queues/{name}/operations/{id}", failures.progress, live_s=1),
    get("/queues/{name}/jobs/{id}", job.job, live_s=3),
    post("/queues/{name}/retry", failures.retry),
    post("/queues/{name}/discard", failures.discard),
    post("/queues/{name}/operations/{id}/stop", failures.stop),
    post("/queues/{name}/pause", actions.pause),
    post("/queues/{name}/resume", actions.resume),
    post("/queues/{name}/keys/purge", actions.purge_key),
    post("/queues/{name}/add", actions.add),
    post("/queues/{name}/schedules/{schedule}/run", actions.run_schedule),
    post("/queues/{name}/schedules/{schedule}/remove", actions.remove_schedule),
    post("/queues/{name}/jobs/{id}/run", actions.run_now),
    post("/queues/{name}/jobs/{id}/retry", actions.retry),
    post("/queues/{name}/jobs/{id}/cancel", actions.cancel),
    post("/queues/{name}/jobs/{id}/flow/cancel", actions.cancel_flow),
    post("/queues/{name}/jobs/{id}/discard", actions.discard),
]
