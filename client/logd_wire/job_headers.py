"""The names of the headers that make a record a job, a schedule or a part of a flow.

They are stored in logs, so none can change. `proto/logd/v1/queue.proto` specifies their values.
"""

from __future__ import annotations

from typing import Final

# Of any job.
ID: Final = "logd-id"
NAME: Final = "logd-name"
KIND: Final = "logd-kind"
PRIORITY: Final = "logd-priority"
DELAY: Final = "logd-delay"
DUE: Final = "logd-due"
TTL: Final = "logd-ttl"
KEEP_DONE: Final = "logd-keep-done"
KEEP_FAILED: Final = "logd-keep-failed"
#: The queue of the job whose handler has sent this one.
SENT_BY: Final = "logd-sent-by"

# Options that only workers read. `FIELDS` has the fields that are set in pydantic arguments.
ATTEMPTS: Final = "logd-attempts"
BACKOFF: Final = "logd-backoff"
TIME_LIMIT: Final = "logd-time-limit"
FIELDS: Final = "logd-fields"

# Deduplication.
DEDUP: Final = "logd-dedup"
DEDUP_TTL: Final = "logd-dedup-ttl"
DEDUP_MODE: Final = "logd-dedup-mode"
DEDUP_LATEST: Final = "logd-dedup-latest"

# Changes to a job after it was added.
AMENDS: Final = "logd-amends"
NOTE: Final = "logd-note"
PLACE: Final = "logd-place"

# Of a schedule.
CRON: Final = "logd-cron"
TZ: Final = "logd-tz"
EVERY: Final = "logd-every"
PHASE: Final = "logd-phase"
START: Final = "logd-start"
END: Final = "logd-end"
LIMIT: Final = "logd-limit"
MISSED: Final = "logd-missed"
OVERLAP: Final = "logd-overlap"

# Of a schedule that code declares: its app, the module of its task, and its moves.
APP: Final = "logd-app"
MODULE: Final = "logd-module"
RETIRED: Final = "logd-retired"
RESUME: Final = "logd-resume"
ORIGIN: Final = "logd-origin"

# Of a job that a schedule has added.
SCHEDULE: Final = "logd-schedule"
TICK: Final = "logd-tick"
#: In the `ID` of a job that runs a schedule by hand, after the name of the schedule.
RUN_INFIX: Final = b"@run-"

# Of a chain, which is a schedule whose jobs clients add.
TICKS: Final = "logd-ticks"
REPLACES: Final = "logd-replaces"
REPLACES_TICK: Final = "logd-replaces-tick"
WITHDRAWS: Final = "logd-withdraws"

# Of the jobs of a flow. Only nodes write `FROM` and `POLICIES`.
FLOW: Final = "logd-flow"
CHILDREN: Final = "logd-children"
TO: Final = "logd-to"
PARTITION: Final = "logd-partition"
PARENT: Final = "logd-parent"
INDEX: Final = "logd-index"
ON_FAILURE: Final = "logd-on-failure"
FROM: Final = "logd-from"
POLICIES: Final = "logd-policies"

# Of an open flow, whose parents take children at any time.
OPEN: Final = "logd-open"
JOIN: Final = "logd-join"
ADOPTER: Final = "logd-adopter"
LABELS: Final = "logd-labels"

# Of the report that tells a parent how its child has ended.
CHILD: Final = "logd-child"
OUTCOME: Final = "logd-outcome"
REASON: Final = "logd-reason"
ERROR: Final = "logd-error"
REFUSED: Final = "logd-refused"

#: These say when a schedule ticks.
TIMING: Final = (CRON, TZ, EVERY, PHASE, START, END)
OF_SCHEDULES: Final = frozenset(
    {*TIMING, LIMIT, MISSED, OVERLAP, APP, MODULE, RETIRED, RESUME, ORIGIN, SCHEDULE, TICK}
)
OF_FLOWS: Final = frozenset(
    {FLOW, CHILDREN, TO, PARTITION, PARENT, INDEX, ON_FAILURE, FROM, POLICIES}
    | {OPEN, JOIN, ADOPTER, LABELS}
)
