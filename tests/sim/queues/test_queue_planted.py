"""Bugs planted into the machine, runtime, storage and client of queues: seeds 0 to 49 find each."""

from __future__ import annotations

from typing import NamedTuple

import pytest

from tests.support.planting import plant_in_copy
from tests.support.samples import sampled
from tests.support.sim_planting import check_found


class Bug(NamedTuple):
    """`found_as`: a pattern of the broken rule. `faults`: the only ones; empty: those drawn."""

    name: str
    file: str
    anchor: str
    planted: str
    found_as: str
    faults: str = ""
    module: str = "run"


QUEUE, STATE, TIMERS, WAITING, CHECKPOINT, SESSIONS = (
    f"logd/queues/{name}.py"
    for name in ("queue", "state", "timers", "waiting", "checkpoint", "sessions")
)
DISPATCHER, DRIVER, LOADING = (
    f"logd/runtime/queues/{name}.py" for name in ("dispatcher", "driver", "loading")
)
CLIENT = "client/logd_client/_core/jobs/work_session.py"

#: The leader's state has parted from its log, which any later step may show.
DIVERGED = "wrong-state|out-of-order|state-differs|late|early|stuck|duplicate|queue-broken"
UNREADABLE = "record-lost|turn-twice|queue-broken"

BUGS = (
    # --- delayed jobs ----------------------------------------------------------------------------
    Bug(
        "a split chunk of timers keeps its old border",
        TIMERS,
        "(dues[half - 1], offsets[half - 1])",
        "(dues[-1], offsets[-1])",
        DIVERGED,
    ),
    Bug(
        "only the first chunk of timers becomes due", TIMERS, "dues[-1] > until_ms", "True", "late"
    ),
    Bug(
        "a chunk of timers becomes due with its first job",
        TIMERS,
        "bisect_right(dues, until_ms)",
        "len(dues) * (dues[0] <= until_ms)",
        "early",
    ),
    Bug(
        "a job is due a millisecond late",
        TIMERS,
        "bisect_right(dues, until_ms)",
        "bisect_left(dues, until_ms)",
        "late",
    ),
    Bug(
        "nothing wakes the queue for a due job",
        QUEUE,
        "state.timers.next_due_ms",
        "None",
        "late",
        "clean",
    ),
    Bug("a backoff is ignored", STATE, "[job.delay_ms for job in step.jobs]", "()", DIVERGED),
    # --- order, ids and limits -------------------------------------------------------------------
    Bug(
        "priorities are served in the order of their first jobs",
        WAITING,
        "map(self.by_rank.__getitem__, self._order)",
        "self.by_rank.values()",
        "out-of-order",
    ),
    Bug("jobs of one key start together", WAITING, "added[key] += 1", "pass", "out-of-order"),
    Bug("the last parked job is next", WAITING, "behind[0][1]", "behind[-1][1]", "out-of-order"),
    Bug(
        "a part of the id makes a duplicate",
        "logd/runtime/queues/options.py",
        "ids[index] = value",
        "ids[index] = value[:1]",
        DIVERGED,
    ),
    Bug("an id stays taken", STATE, "del self.ids[job_id]", "pass", DIVERGED),
    Bug(
        "concurrency limits each turn",
        QUEUE,
        "config.concurrency - state.leased",
        "config.concurrency",
        "concurrency",
    ),
    Bug("a ttl includes the delay", "logd/queues/arrivals.py", "delay + ms + 1", "ms + 1", "early"),
    Bug(
        "the rate is forgotten at a load",
        QUEUE,
        ".inherit(left,",
        ".inherit([],",
        "rate",
        "failover",
    ),
    Bug(
        "the rate counts from before the commit",
        QUEUE,
        "- self._limiter.occupied(now_ms)",
        "- self._limiter.occupied(self._limiter.committed(state.lease, now_ms) or now_ms)",
        "rate",
        "slow_commits,slow_disk",
    ),
    # --- sessions --------------------------------------------------------------------------------
    Bug(
        "a session keeps its time over a failover",
        QUEUE,
        "now_ms + timeout_ms",
        "timeout_ms",
        "lost-while-alive",
    ),
    Bug(
        "a broken stream ends its session",
        SESSIONS,
        "now_ms + GRACE_MS",
        "now_ms",
        "lost-while-alive",
    ),
    Bug(
        "a lost frame counts against its jobs",
        QUEUE,
        "missed, session.id, lost=False",
        "missed, session.id, lost=True",
        "lost-while-alive|losses",
    ),
    Bug(
        "a leave loses the jobs on their way",
        QUEUE,
        "frame.received, wall_ms)",
        "2**63, wall_ms)",
        "lost-while-alive",
    ),
    Bug(
        "a late attach replaces a newer one",
        SESSIONS,
        "attach.attempt <= before.attempt",
        "False",
        "run-forgotten",
    ),
    Bug(
        "a repeated answer ends the next lease",
        QUEUE,
        "named = set(attach.held)",
        "named, first = set(attach.held), first._replace(received=2**62)",
        "wrong-answer",
        "reset,late_attach,slow_commits,failover",
    ),
    # --- the log ---------------------------------------------------------------------------------
    Bug(
        "a lease is answered before its commit",
        DISPATCHER,
        "[0][0] <= self._committed",
        "[0][0] <= self._appended",
        "run-without-lease",
    ),
    Bug(
        "seen_end is ahead of the arrivals",
        "logd/queues/decisions.py",
        "Turn(state.turn, state.seen_end,",
        "Turn(state.turn, state.seen_end + 1,",
        "record-skipped",
    ),
    Bug(
        "records that are written during a load are missed",
        DRIVER,
        "self._early.append((batch, appended, options))",
        "pass",
        "record-skipped|stuck",
    ),
    Bug(
        "a turn behind a refused one counts",
        STATE,
        "turn.number != self.turn + 1",
        "turn.number <= self.turn",
        DIVERGED,
        "full_disk,slow_disk",
    ),
    Bug(
        "a checkpoint lacks the jobs that are due next",
        CHECKPOINT,
        "in state.timers.chunks:",
        "in state.timers.chunks[1:]:",
        DIVERGED,
    ),
    Bug("a checkpoint lacks parked jobs", CHECKPOINT, "list(waiting.parked)", "()", DIVERGED),
    Bug(
        "a checkpoint lacks busy keys",
        CHECKPOINT,
        "list(waiting.started)",
        "()",
        DIVERGED,
        "failover",
    ),
    Bug(
        "a checkpoint is made inside a turn",
        DRIVER,
        "dispatcher.turn(everything=True)",
        "pass",
        DIVERGED,
    ),
    Bug(
        "a turn points to a checkpoint that is incomplete",
        DRIVER,
        "for part in parts:",
        "self._open.queue.state.checkpoint = self.partition.view.written_end_offset\n"
        "        for part in parts:",
        "queue-broken|InconsistentLogError",
        "full_disk",
    ),
    Bug(
        "the cleaner follows an uncommitted checkpoint",
        LOADING,
        "offset = last_checkpoint(view, end_offset)",
        "offset = last_checkpoint(view, end_offset := view.written_end_offset)",
        UNREADABLE,
        "checkpoint_failover,clean",
    ),
    Bug("the cleaner takes results and errors", CHECKPOINT, "if turn >= 0", "if False", UNREADABLE),
    # --- the client ------------------------------------------------------------------------------
    Bug(
        "an answer is not repeated",
        CLIENT,
        "self._sent_answers() | self._answers",
        "self._answers",
        "run-forgotten",
    ),
    Bug(
        "an attach does not name running jobs",
        CLIENT,
        "[*self.held, *self._answers]",
        "[*self._answers]",
        "run-forgotten",
    ),
    Bug(
        "a heard ping confirms answers",
        CLIENT,
        "<= response.confirmed",
        "<= max(response.confirmed, response.heard)",
        "run-forgotten",
    ),
    Bug(
        "a session counts from the response",
        CLIENT,
        "trusted_until_ms = sent_ms + self.timeout_ms",
        "trusted_until_ms = now_ms + self.timeout_ms",
        "trusted-too-long",
        "freeze,cut_off,stall",
    ),
    # --- real nodes ------------------------------------------------------------------------------
    Bug(
        "retention deletes live jobs",
        "logd/storage/retention.py",
        "next_offset > bounds.needed_from",
        "False",
        UNREADABLE,
        module="run_nodes",
    ),
    Bug(
        "the cleaner takes the last job of each run",
        LOADING,
        "(run.start, run.stop)",
        "(run.start, max(run.start + 1, run.stop - 1))",
        UNREADABLE,
        module="run_nodes",
    ),
    Bug(
        "a worker gives its jobs up with its stream",
        "client/logd_client/_engine/jobs/work_link.py",
        "session.disconnect()",
        "session.end()",
        "run-forgotten",
        module="run_nodes",
    ),
)


@pytest.mark.timeout(240)
@pytest.mark.parametrize("bug", sampled(BUGS, first=1), ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug, tmp_path):
    plant_in_copy(bug, bug.file, tmp_path)
    seeds = ["--seeds", "0:50", *(["--faults", bug.faults] if bug.faults else [])]
    rule = rf"\b({bug.found_as}): "
    check_found(tmp_path, f"tests.sim.queues.{bug.module}", seeds, rule, timeout_s=200)
