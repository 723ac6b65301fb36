"""The naive twin with deduplication ids and rules of removal.

It works out by itself what becomes of each record and what each end removes, one job at a time,
and asserts that the leader's steps say the same.
"""

from __future__ import annotations

from dataclasses import dataclass

from logd.queues import steps
from tests.unit.queues.twin import Job, Twin

_ENDED = ("done", "failed")


@dataclass
class Key:
    job: Job
    #: 0: none.
    until_ms: int


class TermsTwin(Twin):
    def __init__(self, config):
        super().__init__(config)
        #: By offset, the headers of terms without `logd-`.
        self.terms = {}
        #: By offset, the rules in the answers of the next turn.
        self.answered = {}
        self.keys = {}
        #: By deduplication id: the job that ran, and the record that is to follow it.
        self.successors = {}
        self._to_remove, self._to_admit = [], []
        self._replacing = None
        self._rescheduled_last = None

    def follow(self, turn, at_ms):
        super().follow(turn, at_ms)
        assert not self._to_remove, f"removal-late: {self._to_remove} outlast {turn}"
        assert not self._to_admit, f"successor-late: {turn}"

    def compare(self, state):
        super().compare(state)
        known = state.deduplication
        keys = {name.encode(): (it.job.offset, it.until_ms) for name, it in self.keys.items()}
        assert {name: it[:2] for name, it in known.claims.items()} == keys, "claims-differ"
        following = {name.encode(): job.offset for name, (_, job) in self.successors.items()}
        assert {name: it.jobs[0].first for name, it in known.successors.items()} == following
        assert {*known.id_of, *state.removals} <= set(state.alive), "leak"

    def holder(self, name, at_ms):
        key = self.keys.get(name)
        return key if key and not 0 < key.until_ms <= at_ms else None

    def _asked(self, job):
        terms = self.terms.get(job.offset, {})
        return terms.get("dedup"), terms.get("dedup-ttl", 0), terms.get("dedup-mode", "").split(",")

    def _verdict(self, job, at_ms):
        name, _, modes = self._asked(job)
        others = (each for each in self.jobs.values() if each.state != "gone")
        if job.sent.id and any(each.sent.id == job.sent.id for each in others):
            return "id taken"
        if not (key := self.holder(name, at_ms)):
            return "added"
        if "replace" in modes and key.job.state == "delayed":
            return "replaces"
        return "deferred" if "keep-last" in modes and key.job.state == "leased" else "dropped"

    def _judged(self, offset, at_ms, *verdicts):
        job = self.jobs[offset]
        verdict = self._verdict(job, at_ms)
        assert verdict in verdicts, f"deduplication: {offset} is {verdict}, not {verdicts}"
        self.seen[f"record {verdict}"] += 1
        return job, verdict

    # --- arrivals ----------------------------------------------------------------------------

    def _arrived(self, step):
        for offset in range(step.first, step.first + step.size):
            job, verdict = self._judged(offset, step.at_ms, "added", "id taken")
            super()._arrived(steps.Arrived(step.at_ms, offset, 1))
            name, ttl, modes = self._asked(job)
            if name and verdict == "added":
                until_ms = step.at_ms + ttl if ttl and "keep-last" not in modes else 0
                if self._replacing and ttl and not {"extend", "keep-last"} & {*modes}:
                    until_ms = self._replacing.until_ms
                self.keys[name], self._replacing = Key(job, until_ms), None

    def _replaced(self, step):
        job, _ = self._judged(step.holder, step.at_ms, "replaces")
        self._replacing = self.keys[self._asked(job)[0]]
        assert self._replacing.job.offset == step.offset
        self._discarded(steps.Discarded(step.at_ms, (step.offset,)))

    def _rescheduled(self, step):
        # The verdict on a record with `reschedule` counts from before this step.
        self._rescheduled_last = (step.offsets, step.delay_ms, self.jobs[step.offsets[0]].state)
        super()._rescheduled(step)

    def _deduplicated(self, step):
        job, _ = self._judged(self.unseen.popleft(), step.at_ms, "dropped")
        name, ttl, modes = self._asked(job)
        key = self.keys[name]
        assert (step.offset, step.holder) == (job.offset, key.job.offset)
        if "reschedule" in modes and key.job.state == "delayed":
            assert self._rescheduled_last == ((step.holder,), job.sent.delay, "delayed")
        if ttl and "extend" in modes and "replace" not in modes:
            if "keep-last" not in modes:
                key.until_ms = step.at_ms + ttl
            elif key.job.state not in (*_ENDED, "gone"):
                key.until_ms = 0

    def _deferred(self, step):
        job, _ = self._judged(self.unseen.popleft(), step.at_ms, "deferred")
        name = self._asked(job)[0]
        self.keys[name].until_ms = 0
        self.successors[name] = (self.keys[name].job, job)

    def _admitted(self, step):
        jobs, self._to_admit = self._to_admit, []
        assert list(step.offsets) == [job.offset for job in jobs], f"successor: {step}"
        for job in jobs:
            self.unseen.appendleft(job.offset)
            super()._arrived(steps.Arrived(step.at_ms, job.offset, 1))
            if job.state != "gone":
                self.keys[self._asked(job)[0]] = Key(job, 0)
                self.seen["successor admitted"] += 1

    def _freed(self, step):
        for name in step.ids:
            del self.keys[name.decode()]

    # --- ends --------------------------------------------------------------------------------

    def _end(self, job, state, at_ms=0, outcome=""):
        has_ended = job.state in _ENDED
        super()._end(job, state, at_ms, outcome)
        if at_ms:
            self._finish(job, at_ms)
        elif not has_ended:
            self._withdraw(job)

    def _finish(self, job, at_ms):
        name = self._asked(job)[0]
        if self.keys.get(name) == Key(job, 0):
            del self.keys[name]
        if name in self.successors:
            self._to_admit.append(self.successors.pop(name)[1])
        if job.state == "gone":
            return
        rule = self.answered.get(job.offset) or self.terms[job.offset].get(f"keep-{job.state}", -1)
        count, age_ms, limit = [*map(int, str(rule).split(",")), -1, -1][:3]
        kept = [each for each in self.of(job.state) if each.offset not in self._to_remove]
        if count == 0:
            gone = [job]
        else:
            old = [each for each in kept if 0 <= age_ms <= at_ms - each.ended_ms]
            gone = old[::-1][: limit if limit >= 0 else None]
            gone += [each for each in kept if each not in gone][:-count] if count > 0 else []
        self._to_remove += [each.offset for each in gone]

    def _removed(self, step):
        assert sorted(step.offsets) == sorted(self._to_remove), f"removal: {step}"
        self._to_remove = []
        for offset in step.offsets:
            job = self._job(offset, *_ENDED)
            self._end(job, "gone", outcome=job.outcome)
            self.seen["job removed"] += 1

    def _discarded(self, step):
        super()._discarded(step)
        for offset in step.offsets:
            self._withdraw(self.jobs[offset])

    def _withdraw(self, job):
        name = self._asked(job)[0]
        if name in self.keys and self.keys[name].job is job:
            del self.keys[name]
        if name in self.successors and self.successors[name][0] is job:
            del self.successors[name]
