"""A naive queue: one object for each job, and a sort for each question.

It knows the records as their producers made them, follows a leader's turns, and asserts that the
rules allow each step. An assertion's message begins with the name of the rule.
"""

from __future__ import annotations

from collections import Counter, deque
from dataclasses import dataclass, field
from operator import attrgetter
from typing import NamedTuple

from logd.queues import listing
from logd.queues.steps import JobState
from tests.unit.queues.key_twin import KeyTwin, check_rate, forget_start, rank_of

#: A job may start this long after its ttl, because a ttl of 0 has to survive one slow write.
TTL_SLACK_MS = 1_000
LISTED = ("waiting", "leased", "delayed", "failed", "done")


class Sent(NamedTuple):
    at_ms: int
    value: bytes = b""
    key: object = None
    delay: int = 0
    priority: int = 0
    ttl: int = -1
    id: bytes = b""


@dataclass(eq=False)
class Lease:
    number: int
    session: int
    timeout_ms: int
    at_ms: int
    turn: int
    #: Failures and losses before it.
    tries: tuple[int, int]
    is_refunded: bool = False
    #: `done`, `retried` or `failed` with the worker's text; `given back`, `missed` or `lost`.
    end: tuple[str, str] | None = None
    end_ms: int = 0


@dataclass(eq=False)
class Job:
    offset: int
    sent: Sent
    state: str = "gone"
    due_ms: int = 0
    expiry_ms: float = float("inf")
    failures: int = 0
    losses: int = 0
    holds_key: bool = False
    cancelled: bool = False
    #: In place of the one that was sent.
    priority: int | None = None
    progress: bytes = b""
    ended_ms: int = 0
    serial: int = 0
    #: The result or the error.
    outcome: str = ""
    duplicate_of: int | None = None
    leases: list[Lease] = field(default_factory=list)


_FACTS = attrgetter(
    "offset", "failures", "losses", "due_ms", "ended_ms", "progress", "priority", "cancelled"
)
_ORDER = {
    "waiting": lambda job: (rank_of(job), job.offset),
    "leased": lambda job: job.offset,
    "held": lambda job: job.offset,
    "delayed": lambda job: (job.due_ms, job.offset),
    "failed": lambda job: job.serial,
    "done": lambda job: job.serial,
}


class Twin:
    def __init__(self, config):
        self.config = config
        self.jobs = {}
        #: Records that no turn has mentioned.
        self.unseen = deque()
        self.turn = 0
        self.paused = False
        self.throttled_until_ms = 0
        #: When each job was leased under the present rate.
        self.starts = []
        #: What an operator may drop beyond the `keep_*` limits.
        self.purged = set()
        self.seen = Counter()
        self.key_rules = KeyTwin(self.seen)
        #: The longest that a due job has waited for a turn.
        self.lateness_ms = 0
        self._leases = self._serial = self._now_ms = 0

    def produced(self, offset, sent):
        self.jobs[offset] = Job(offset, sent)
        self.unseen.append(offset)

    def follow(self, turn, at_ms):
        """Apply a turn that was appended at this time. Kinds of steps that it lacks are skipped."""
        if turn.number != self.turn + 1:
            assert turn.number > self.turn, f"turn-twice: {turn}"
            self.seen["void turn"] += 1
            return
        self.turn, self._now_ms = turn.number, at_ms
        for step in turn.steps:
            if apply := getattr(self, f"_{type(step).__name__.lower()}", None):
                apply(step)
            if self.config.fair:
                self.key_rules.forget_absent(self.startable())
        assert not self.unseen or self.unseen[0] >= turn.seen_end, f"record-skipped: {turn}"

    # --- questions ---------------------------------------------------------------------------

    def of(self, state):
        return sorted([job for job in self.jobs.values() if job.state == state], key=_ORDER[state])

    def held_by(self, session):
        return [job for job in self.of("leased") if job.leases[-1].session == session]

    def unfinished(self):
        return [*self.unseen, *(job.offset for state in LISTED[:3] for job in self.of(state))]

    def startable(self):
        if self.config.per_key < 0:
            return self.of("waiting")
        busy = [job.sent.key for job in self.jobs.values() if job.holds_key]
        found = []
        for job in self.of("waiting"):
            if job.holds_key or not job.sent.key:
                found.append(job)
            elif busy.count(job.sent.key) < self.config.per_key:
                busy.append(job.sent.key)
                found.append(job)
            else:
                self.seen["key busy"] += 1
        return found

    def surplus(self, state, at_ms):
        keep, jobs = getattr(self.config, f"keep_{state}"), self.of(state)
        old = [0 <= keep.age_ms <= at_ms - job.ended_ms for job in jobs]
        return max([*old, False].index(False), len(jobs) - keep.jobs if keep.jobs >= 0 else 0)

    def is_last_try(self, job):
        return 0 <= self.config.losses_max <= job.losses + 1

    def check_on_time(self, at_ms):
        late = [job.offset for job in self.of("delayed") if job.due_ms <= at_ms]
        assert not late, f"late: {late} are due and still delayed"

    def compare(self, state):
        """Assert that the product's state lists the same jobs."""
        for which in LISTED:
            jobs = self.of(which)[:: -1 if which in ("done", "failed") else 1]
            page = listing.page(state, JobState(which), None, len(jobs) + 1).values()
            expected, found = (list(map(_FACTS, each)) for each in (jobs, page))
            assert found == expected, f"state-differs: {which} are {found}, not {expected}"
        alive = [job for job in self.jobs.values() if job.state != "gone"]
        assert list(state.alive) == [job.offset for job in alive], "state-differs: alive"
        assert state.ids == {j.sent.id: j.offset for j in alive if j.sent.id}, "state-differs: ids"

    # --- steps -------------------------------------------------------------------------------

    def _job(self, offset, *states):
        job = self.jobs[offset]
        assert job.state in states, f"wrong-state: {offset} is {job.state}, not {states}"
        return job

    def _wait(self, job, at_ms=0, delay_ms=0):
        assert not job.cancelled, f"cancel-ignored: {job.offset} is to run again"
        job.state, job.due_ms = ("delayed", at_ms + delay_ms) if delay_ms else ("waiting", 0)

    def _end(self, job, state, at_ms=0, outcome=""):
        self._serial += 1
        job.state, job.ended_ms, job.serial, job.outcome = state, at_ms, self._serial, outcome
        job.holds_key, job.cancelled, job.due_ms = False, False, 0

    def _release(self, step, offset, how, text=""):
        job = self._job(offset, "leased")
        lease = job.leases[-1]
        assert lease.session == step.session, f"not-the-holder: {step}"
        lease.end, lease.end_ms, job.progress = (how, text), step.at_ms, b""
        job.failures += how in ("retried", "failed")
        job.losses += how == "lost"
        self.seen[f"job {how}"] += 1
        return job

    def _arrived(self, step):
        for offset in range(step.first, step.first + step.size):
            assert self.unseen and self.unseen.popleft() == offset, f"record-skipped: {step}"
            job = self.jobs[offset]
            sent = job.sent
            assert sent.at_ms <= step.at_ms <= self._now_ms, f"early: {step} for {sent}"
            for other in self.jobs.values() if sent.id else ():
                if other.sent.id == sent.id and other.state != "gone":
                    job.duplicate_of = other.offset
                    self.seen["id taken"] += 1
            if job.duplicate_of is None:
                self._wait(job, step.at_ms, sent.delay)
            if ttls := [ms for ms in (sent.ttl, self.config.ttl_ms) if ms >= 0]:
                job.expiry_ms = step.at_ms + sent.delay + min(ttls)

    def _due(self, step):
        jobs = [job for job in self.of("delayed") if job.due_ms <= self._now_ms]
        assert step.size <= len(jobs), f"early: {step}, and {len(jobs)} are due"
        self.lateness_ms = max(self.lateness_ms, self._now_ms - jobs[0].due_ms)
        for job in jobs[: step.size]:
            self._wait(job)
        self.check_on_time(self._now_ms)

    def _leased(self, step):
        jobs = [self._job(offset, "waiting") for offset in step.offsets]
        assert not (self.paused or self.throttled_until_ms), f"paused: {step}"
        self.check_on_time(step.at_ms)
        self._leases += 1
        terms = (self._leases, step.session, step.timeout_ms, step.at_ms, self.turn)
        for job in jobs:
            assert step.at_ms <= job.expiry_ms + TTL_SLACK_MS, f"past-ttl: {job.offset} in {step}"
            self.key_rules.leased(job, self.startable(), self.config, step.at_ms)
            job.state, job.holds_key = "leased", True
            job.leases.append(Lease(*terms, (job.failures, job.losses)))
        assert not 0 <= self.config.concurrency < len(self.of("leased")), f"concurrency: {step}"
        if rate := self.config.rate:
            self.starts += [step.at_ms] * len(jobs)
            check_rate(self.starts[-rate.starts - 1 :], rate)

    def _progressed(self, step):
        for report in step.jobs:
            job = self._job(report.offset, "leased")
            job.progress = job.progress if report.is_log else report.value

    def _settled(self, step):
        results = step.results or [b""] * len(step.offsets)
        for offset, result in zip(step.offsets, map(bytes.decode, results), strict=True):
            job = self._release(step, offset, "done", result)
            self._end(job, "done" if self.config.keep_done.jobs else "gone", step.at_ms, result)

    def _retried(self, step):
        for each in step.jobs:
            how = ("retried", each.error) if each.counts else ("given back",)
            self._wait(self._release(step, each.offset, *how), step.at_ms, each.delay_ms)

    def _returned(self, step):
        for offset in step.unstarted:
            job = self._job(offset, "leased")
            lease = job.leases[-1]
            assert not lease.is_refunded, f"rate: {offset} is refunded twice"
            lease.is_refunded = True
            forget_start(self.starts, lease.at_ms)
            self.key_rules.refunded(job, lease.at_ms)
        for offset in step.offsets:
            assert not (step.lost and self.is_last_try(self.jobs[offset])), f"losses: {step}"
            self._wait(self._release(step, offset, "lost" if step.lost else "missed"))

    def _failed(self, step):
        for each in step.jobs:
            job = self.jobs[each.offset]
            assert each.reason != "unreadable", f"record-lost: {each}"
            if step.session:
                assert job.cancelled == (each.reason == "cancelled"), f"cancel-ignored: {step}"
            if step.lost:
                assert self.is_last_try(job) or job.cancelled, f"losses: {step}"
                self._release(step, each.offset, "lost")
                self.seen["lost too often"] += 1
            elif step.session:
                self._release(step, each.offset, "failed", each.error)
            elif each.reason == "cancelled":
                self._job(each.offset, "waiting", "delayed", "held")
            else:
                assert self._job(each.offset, "waiting").expiry_ms < step.at_ms, f"early: {step}"
                self.seen["job expired"] += 1
            self._end(job, "failed", step.at_ms, each.error)

    def _revived(self, step):
        for offset in step.offsets:
            job = self._job(offset, "done", "failed")
            job.failures = job.losses = job.ended_ms = 0
            job.expiry_ms = float("inf")
            self._wait(job)
            self.seen["job revived"] += 1

    def _discarded(self, step):
        for offset in step.offsets:
            self._end(self._job(offset, "waiting", "delayed", "held", "done", "failed"), "gone")

    def _dropped(self, step):
        if step.state not in self.purged:
            is_kept = step.state in ("done", "failed")
            assert is_kept and step.size == self.surplus(step.state, self._now_ms), f"keep: {step}"
        for job in self.of(step.state)[: step.size]:
            self._end(job, "gone", outcome=job.outcome)

    def _paused(self, step):
        self.paused = step.paused

    def _throttled(self, step):
        self.throttled_until_ms = step.until_ms

    def _cancelled(self, step):
        for offset in step.offsets:
            self._job(offset, "leased").cancelled = True

    def _rescheduled(self, step):
        for offset in step.offsets:
            job = self._job(offset, "waiting", "delayed")
            if step.priority >= 0:
                job.priority = step.priority
            if step.delay_ms >= 0:
                job.expiry_ms += step.at_ms + step.delay_ms - max(job.due_ms, step.at_ms)
                self._wait(job, step.at_ms, step.delay_ms)
