"""Programs with the real `App`, as simulated processes."""

from __future__ import annotations

import asyncio
from contextvars import copy_context

from logd_client import Fail, Job, JobFailedError, aio, fixed
from logd_wire.errors import BootstrapError, LogdError

from logd.testing.apps import ConnectedApp
from logd.testing.loop import OWNER
from tests.sim.queues.verdict import Ran
from tests.sim.queues.workload import draw_options, draw_run

QUEUE = "jobs"


def connect(world, name, **options):
    address = ",".join(world.bootstrap)
    app = aio.App(address, security_protocol="PLAINTEXT", request_timeout_ms=3_000, **options)
    transport = world.network.transport(name)
    ConnectedApp(app, transport, world.client_clock, world.rng.child(f"{name}/client"), address)
    return app


class WorkerProcess:
    def __init__(self, world, verdict, name, timeout_ms):
        self.name = name
        self.app = self.session = None
        self._stopped = False
        self._world, self._verdict, self._rng = world, verdict, world.rng.child(name)
        context = copy_context()
        context.run(OWNER.set, self)
        self.task = world.loop.create_task(self._run(timeout_ms), name=name, context=context)

    async def _run(self, timeout_ms):
        async with connect(self._world, self.name, session_timeout_ms=timeout_ms) as self.app:
            self._declare()
            while not self._stopped:
                try:
                    await self.app.run(self._rng.choice((1, 4, 8)))
                except BootstrapError:
                    # A worker that finds no node at its start exits; a supervisor restarts it.
                    await asyncio.sleep(0.5)

    def _declare(self):
        self.app.queue(QUEUE).task(name="work", attempts=9, backoff=fixed(0.2))(self._work)

    def stop(self):
        self._stopped = True
        self.app.stop()

    async def _work(self, number: int, job: Job) -> str:
        now, run, runs = self._world.client_clock.wall_ms, job._run, self._verdict.runs
        self.session = run.session.number
        ran = Ran(run.offset, self.session, job.value, (run.failures, run.losses), now(), now())
        self._world.trace(f"{self.name} starts job {number} at {run.offset}")
        runs.append(ran)
        text, (seconds, how) = f"<{len(runs)}>", draw_run(self._rng)
        ran.answer = "given back", ""
        if seconds > 0.5:
            job.progress(50)
        await asyncio.sleep(seconds)
        if not job.lost:
            ran.trusted_ms = now()
        ran.answer = ("failed" if how == "retried" and job.failures == 8 else how), text
        if how == "done":
            return text
        raise Fail(text) if how == "failed" else ValueError(text)


class Sender:
    """Adds jobs while the world is producing, and waits for the results of some."""

    def __init__(self, world, verdict, read_commits):
        self._world, self._verdict, self._rng = world, verdict, world.rng.child("sender")
        self._read_commits = read_commits
        #: By offset: the result or the error that `result` gave; None: the job was gone.
        self._results = []

    async def run(self):
        rng, options = self._rng, enumerate(draw_options(self._rng))
        async with connect(self._world, "sender") as app, asyncio.TaskGroup() as tasks:
            queue = app.queue(QUEUE)
            while self._world.producing:
                jobs = [_job(queue, *next(options)) for _ in range(rng.choice((1, 1, 5)))]
                tasks.create_task(self._send(queue, jobs), name="send")
                await asyncio.sleep(rng.random() * 0.6)

    async def _send(self, queue, jobs):
        try:
            added = await queue.add_many(jobs)
        except LogdError as error:
            self._world.trace(f"not added: {error}")
            return
        for job, each in zip(jobs, added, strict=True):
            first = each.offset if each.deduplicated else None
            self._verdict.acknowledged.append((each._receipt.record_offset(), job.value, first))
        if self._rng.chance(0.4):
            try:
                outcome = f'"{await added[0].result()}"'
            except JobFailedError as error:
                outcome = None if error.reason == "gone" else error.error
            self._results.append((added[0].offset, outcome))
            self._check_committed(added[0].offset)
            self._world.sometimes("result awaited")

    def _check_committed(self, offset):
        self._read_commits()
        if offset in self._verdict.twin.unfinished() and not self._world.problems:
            self._world.problems.append(f"result-before-commit: job {offset}")

    def check(self):
        for offset, outcome in self._results:
            job = self._verdict.twin.jobs[offset]
            is_right = job.state == "gone" if outcome is None else outcome == job.outcome
            assert is_right, f"wrong-result: {outcome} for {job}"


def _job(queue, number, options):
    seconds = {name: options[name] / 1000 for name in ("delay", "ttl") if name in options}
    return queue.job("work", {"number": number}, **options | seconds)
