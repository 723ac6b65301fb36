"""Random histories. The rig checks that each decision is allowed and replays alike; this checks
that the machine does all that it is asked and able to do."""

from __future__ import annotations

from dataclasses import replace

import pytest

from logd.model.queue_config import parse_queue_config
from logd.model.work import JobFailure, JobProgress, JobRetry
from logd.queues import listing
from logd.queues.rate import START_MS
from logd.queues.steps import JobState
from logd.queues.timers import Timers
from logd.testing.rng import SimRng
from tests.sim.queues.workload import draw_options, draw_settings
from tests.support.samples import long_case
from tests.unit.queues.rig import Rig
from tests.unit.queues.twin import LISTED

ACTS = {"add": 5, "attach": 3, "answer": 10, "wait": 4, "sleep": 2, "browse": 1, "leave": 1}
ACTS |= dict.fromkeys(("revive", "discard", "purge", "pause", "configure", "fail_over"), 0.5)
ACTS |= {"cancel": 1, "reschedule": 1, "throttle": 0.3}


class History:
    def __init__(self, seed):
        self.rng, self.rig = SimRng(seed), Rig()
        self.twin = self.rig.twin
        self.options = draw_options(self.rng)
        self.has_keys = self.rng.chance(0.5)
        self.rig.queue.state.timers = Timers(2)
        #: Until when the rate may hold jobs back that the twin knows nothing against.
        self.unsure_ms = 0
        self.configure()

    def run(self, count):
        for name in self.rng.choices(list(ACTS), list(ACTS.values()), k=count):
            getattr(self, name)()
            before = -1
            while before != self.twin.turn:
                before = self.twin.turn
                self.rig.turn(checkpoints=self.rng.chance(0.02))
            self.check_nothing_is_left()

    def sessions(self):
        return [each for each in self.rig.queue.sessions.by_id.values() if each.attached]

    def some(self, jobs, chance=0.3):
        return [job for job in jobs if self.rng.chance(chance)]

    def check_nothing_is_left(self):
        twin, wall_ms, config = self.twin, self.rig.wall_ms, self.twin.config
        twin.check_on_time(wall_ms)
        assert not twin.unseen
        assert twin.surplus("done", wall_ms) == twin.surplus("failed", wall_ms) == 0
        assert listing.counts(self.rig.queue)[:5] == tuple(len(twin.of(s)) for s in LISTED)
        startable = twin.startable()
        assert all(job.expiry_ms >= wall_ms for job in twin.of("waiting")[:1])
        first = startable if config.fair or config.rate_per_key else startable[:1]
        startable = twin.key_rules.unlimited(startable, config, wall_ms)
        assert not 0 < twin.throttled_until_ms <= wall_ms
        is_paused = twin.paused or twin.throttled_until_ms
        if not startable or is_paused or 0 <= config.concurrency <= len(twin.of("leased")):
            return
        if rate := config.rate:
            recent = [ms for ms in twin.starts if ms + START_MS + rate.period_ms >= wall_ms]
            if len(recent) >= rate.starts or wall_ms <= self.unsure_ms:
                return
        for session in self.sessions():
            held = twin.held_by(session.id)
            is_risky = any(map(twin.is_last_try, first)) and any(map(twin.is_last_try, held))
            assert len(held) >= session.window or (is_risky and config.losses_max > 1)

    # --- acts --------------------------------------------------------------------------------

    def add(self):
        self.rig.add(*[next(self.options) for _ in range(self.rng.randint(1, 5))])

    def attach(self):
        number, window = self.rng.randint(1, 3), self.rng.randint(0, 5)
        kept = [job.offset for job in self.some(self.twin.held_by(number), 0.8)]
        self.rig.attach(number, [*kept, 10**9], 4_000, window=window)
        reply = self.rig.turn()[number]
        assert (reply.confirmed, reply.lost) == (1, (10**9,))
        assert list(reply.cancelled) == [at for at in kept if self.twin.jobs[at].cancelled]
        assert len(reply.offsets) <= max(window - len(kept), 0)
        assert [job.offset for job in self.twin.held_by(number)] == sorted(kept + reply.offsets)

    def answer(self):
        """Also twice, and for jobs of others. Of several answers for a job, one counts."""
        for session in self.some(self.sessions(), 0.6):
            offsets = [job.offset for job in self.twin.of("leased")] * 2 + [0]
            done, retried, failed, reported = (self.some(offsets, 0.2) for _ in range(4))
            leases = {job.offset: job.leases[-1] for job in self.twin.held_by(session.id)}
            stopped = {at for at in leases if self.twin.jobs[at].cancelled}
            self.rig.say(
                session,
                window=self.rng.randint(0, 5),
                settled=tuple(done),
                results=tuple(b"%d" % at for at in done),
                retried=tuple(JobRetry(at, at % 3 * 150, True, str(at)) for at in retried),
                failed=tuple(JobFailure(at, "rejected", str(at), "line 1") for at in failed),
                progress=tuple(JobProgress(at, b"%d" % at) for at in reported),
            )
            self.rig.turn(checkpoints=self.rng.chance(0.05))
            kinds = {"failed": failed, "retried": retried, "done": done}
            ends = {at: (how, str(at)) for how, named in kinds.items() for at in named}
            ends |= dict.fromkeys(stopped & {*retried} - {*done}, ("failed", "it was cancelled"))
            assert [lease.end for lease in leases.values()] == list(map(ends.get, leases))

    def leave(self):
        for session in self.some(self.sessions(), 0.5):
            self.rig.say(session, leave=True)
            assert self.rig.turn()[session.id].ended and not self.twin.held_by(session.id)

    def wait(self):
        self.rig.turn(self.rng.choice((1, 39, 100, 300, 1_000)))

    def sleep(self):
        """Nothing happens before the time that the machine names."""
        rig = self.rig
        rig.turn()
        before, wait_ms = self.twin.turn, rig.queue.wait_ms(rig.now_ms, rig.wall_ms)
        assert wait_ms != 0
        rig.turn((wait_ms or 10**7) - 1)
        assert self.twin.turn == before
        rig.turn(1)

    def browse(self):
        """Pages list each job once, also if the job at the cursor is gone."""
        which, queue = JobState(self.rng.choice(LISTED)), self.rig.queue
        expected = list(listing.page(queue.state, which, None, 10**6).values())
        assert [listing.describe(queue.state, job.offset) for job in expected] == expected
        found, cursor = [], None
        while page := listing.page(queue.state, which, cursor, 2):
            found, cursor = [*found, *page.values()], list(page)[-1]
            assert len(page) <= 2 and len(found) <= len(expected)
            queue.discard(self.some([cursor[1]]), self.rig.wall_ms)
        assert found == expected

    def revive(self):
        jobs, which = self.some(self.twin.jobs.values()), self.rng.choice(("done", "failed"))
        count = self.rig.queue.revive([job.offset for job in jobs] * 2, [which], self.rig.wall_ms)
        assert count == sum(job.state == which for job in jobs)

    def discard(self):
        jobs = self.some(self.twin.jobs.values())
        count = self.rig.queue.discard([-1, *(job.offset for job in jobs)], self.rig.wall_ms)
        assert count == sum(job.state not in ("leased", "gone") for job in jobs)

    def cancel(self):
        jobs = self.some(self.twin.jobs.values())
        unended = [job for job in jobs if job.state in LISTED[:3]]
        holders = {job: job.leases[-1].session for job in unended if job.state == "leased"}
        attached = {session.id for session in self.sessions()}
        news = [
            (s, job.offset) for job, s in holders.items() if s in attached and not job.cancelled
        ]
        count = self.rig.queue.cancel([-1, *(job.offset for job in jobs)], self.rig.wall_ms)
        replies = self.rig.turn()
        assert count == len(unended)
        assert sorted((s, at) for s in replies for at in replies[s].cancelled) == sorted(news)
        assert all(job.cancelled for job in holders)
        assert all(job.outcome == "it was cancelled" for job in unended if job not in holders)

    def reschedule(self):
        jobs = self.some(self.twin.jobs.values())
        terms = self.rng.choice(((0, -1), (300, -1), (-1, 0), (-1, 3), (0, 1), (900, 9)))
        count = self.rig.queue.reschedule([job.offset for job in jobs], self.rig.wall_ms, *terms)
        assert count == sum(job.state in ("waiting", "delayed") for job in jobs)

    def throttle(self):
        length_ms = self.rng.choice((0, 100, 700))
        self.rig.queue.throttle(length_ms, self.rig.wall_ms)
        self.rig.turn()
        assert self.twin.throttled_until_ms == (length_ms and self.rig.wall_ms + length_ms)

    def purge(self):
        which = JobState(self.rng.choice(("waiting", "delayed", "done", "failed")))
        assert self.rig.queue.drop(which, 3) == min(3, len(self.twin.of(which)))
        self.twin.purged = {which}
        self.rig.turn()
        self.twin.purged = set()

    def pause(self):
        paused = not self.twin.paused and self.rng.chance(0.4)
        self.rig.queue.pause(paused=paused)
        self.rig.turn()
        assert self.twin.paused == paused

    def configure(self):
        config = parse_queue_config(draw_settings(self.rng))
        if not self.has_keys:
            config = replace(config, per_key=-1, fair=False, rate_per_key=None)
        elif not config.uses_keys:
            config = replace(config, per_key=self.rng.randint(1, 3))
        if config.rate != self.twin.config.rate:
            self.twin.starts, self.unsure_ms = [], self.rig.wall_ms + 1_000
        self.rig.queue.configure(config, self.rig.now_ms)
        self.twin.config = config

    def fail_over(self):
        self.rig.fail_over()
        self.unsure_ms = self.rig.wall_ms + 1_000


@pytest.mark.parametrize("seeds", [range(12), [984], long_case(range(12, 1_000))], ids=str)
def test_the_machine_agrees_with_its_twin_and_its_log(seeds):
    for seed in seeds:
        print(f"seed {seed}")
        History(seed).run(120)
