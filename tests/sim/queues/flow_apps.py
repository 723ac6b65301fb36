"""Programs with the real `App`: workers, a sender, an operator and readers of events."""

from __future__ import annotations

import asyncio
import contextlib

from logd_client import Fail, Job, fixed
from logd_wire.errors import LogdError, OffsetOutOfRangeError

from tests.sim.queues.apps import WorkerProcess, connect
from tests.sim.queues.flow_twin import Ending, Node
from tests.sim.queues.tick_twin import Timing

#: The partitions of each.
QUEUES = {"left": 2, "right": 2}
_POLICIES = ("fail", "ignore", "continue", "wait")
_SCHEDULES = (("left", "a"), ("left", "b"), ("right", "c"))
#: What an operator does, and to jobs in which states.
_CHANGES = (
    *(("cancel", ("leased",)), ("cancel", ("leased",)), ("cancel", ("held", "ready"))),
    *(("retry", ("failed",)), ("retry", ("failed",)), ("discard", ("held", "ready", "failed"))),
)


class FlowWorker(WorkerProcess):
    """Compares what each handler gets with the log. Its verdict is the `Simulation`."""

    def _declare(self):
        for name in QUEUES:
            self.app.queue(name).task(name="work", attempts=2, backoff=fixed(0.1))(self._handle)

    async def _handle(self, tag: int, job: Job) -> str:
        rng, simulation = self._rng, self._verdict
        simulation.runs += 1
        text = f"<{tag}/{simulation.runs}>"
        twin = simulation.twin_of(job.queue, job._run.session.partition)
        logged = twin.jobs.get(job._run.offset)
        with simulation.judging():
            _check_run(logged, job)
        job.progress(text)
        await asyncio.sleep(rng.random() * rng.choice((0.01, 0.1, 0.6)))
        if logged.cancelled or rng.chance(0.1):
            # Once it is cancelled, it ends only if its worker is told.
            await asyncio.sleep(1)
            while logged.cancelled:
                await asyncio.sleep(0.5)
        how = rng.choices((None, ValueError, Fail), (7, 2, 1))[0]
        if how and self._world.producing:
            raise how(text)
        return text


def _check_run(logged, job):
    assert logged and logged.was_leased, f"run-without-lease: {job}"
    found = [Ending(it.state, it.raw_result, it.reason, it.error) for it in job.children]
    assert found in logged.views, f"wrong-children: {found}, not one of {logged.views}"


class Clients:
    """The sender, the operator and the readers of events."""

    def __init__(self, world, simulation):
        self._world, self._simulation, self._drawn = world, simulation, simulation.drawn
        self.app = connect(world, "clients")
        self._queues = {name: self.app.queue(name) for name in QUEUES}
        #: Queue, and by partition its events: what one reader got from the start, through cursors.
        self._readings = []

    async def run(self):
        """Returns when the world has stopped producing, and all calls have ended."""
        async with asyncio.TaskGroup() as tasks:
            for queue, name in _SCHEDULES:
                tasks.create_task(self._declare(self._queues[queue], name), name="declare")
            for act, pause_s in ((self._send, 1.0), (self._operate, 0.6)):
                tasks.create_task(self._repeat(tasks, act, pause_s), name="repeat")

    async def _repeat(self, tasks, act, pause_s):
        rng, running = self._world.rng.child(act.__name__), []
        while self._world.producing:
            if len(running := [task for task in running if not task.done()]) < 3:
                running.append(tasks.create_task(self._attempt(act(rng)), name="call"))
            await asyncio.sleep(rng.random() * pause_s)

    async def _attempt(self, call):
        try:
            await call
        except LogdError as error:
            self._world.trace(f"a call fails: {error}")
            return False
        return True

    async def _until_done(self, call, *arguments):
        while not await self._attempt(call(*arguments)):
            await asyncio.sleep(0.2)

    # --- flows -------------------------------------------------------------------------------

    def _draw(self, rng, parent, ids, depth):
        job_id = ids.pop() if ids and rng.chance(0.25) else None
        queue = rng.choice(tuple(QUEUES))
        node = self._drawn.add(Node, queue, job_id, rng.choice(_POLICIES), parent)
        count = rng.choice(((1, 2, 3), (0, 0, 1, 2), (0, 0, 0, 1), (0,))[depth])
        node.children = [self._draw(rng, node, ids, depth + 1) for _ in range(count)]
        return node

    def _new_job(self, node):
        policy = node.policy if node.parent else None
        # An id has to choose the partition.
        key = str(node.tag)[-1] if self._simulation.has_keys and not node.id else None
        queue = self._queues[node.queue]
        job = queue.job("work", {"tag": node.tag}, id=node.id, key=key, on_failure=policy)
        return job.after(*map(self._new_job, node.children))

    async def _send(self, rng):
        root = self._draw(rng, None, rng.sample(("x", "y"), 2), 0)
        [added] = await self._queues[root.queue].add_many([self._new_job(root)])
        with self._simulation.judging():
            assert root.job, f"flow-lost: {root}"
            assert added.deduplicated == root.job.is_duplicate, f"duplicate: {added} for {root}"

    async def _operate(self, rng):
        change, states = rng.choice(_CHANGES)
        twins = self._simulation.twins
        if found := [(key, job) for key, twin in twins.items() for job in twin.of(*states)]:
            key, job = rng.choice(found)
            stored = await self._queues[twins[key].queue].get(f"{key[1]}-{job.offset}")
            if await getattr(stored, change)():
                with self._simulation.judging():
                    assert job.was_cancelled, f"cancel-lost: {job}"

    async def purge_failed(self):
        for queue in self._queues.values():
            await self._until_done(queue.purge, "failed")

    # --- schedules ---------------------------------------------------------------------------

    async def _declare(self, queue, name):
        """Declare a schedule, and then the same again, another one, or none."""
        rng, timing = self._world.rng.child(f"schedule {name}"), None
        while self._world.producing:
            if timing is None or rng.chance(0.5):
                terms = (1_000, 1_000, 2_000), ("once", "skip"), (None, None, None, 2)
                timing = self._drawn.add(Timing, name, *map(rng.choice, terms))
                seconds = timing.period_ms // 1000
                when = rng.choice(({"every": seconds}, {"cron": f"*/{seconds} * * * * *"}))
            options = {"missed": timing.missed, "limit": timing.limit, **when}
            await self._attempt(queue.schedule(name, "work", {"tag": timing.tag}, **options))
            await asyncio.sleep(rng.random() * 4)
            if rng.chance(0.1):
                await self._attempt(queue.unschedule(name))

    async def unschedule(self):
        for queue, name in _SCHEDULES:
            await self._until_done(self._queues[queue].unschedule, name)

    # --- events ------------------------------------------------------------------------------

    async def read_events(self, name, *, may_be_passed):
        """Never returns. `may_be_passed`: by retention or the cleaner; it starts anew then."""
        rng = self._world.rng.child(f"reader {name}")
        while True:
            self._readings.append((name, got := [[] for _ in range(QUEUES[name])]))
            try:
                await self._read(self._queues[name], got, rng)
            except OffsetOutOfRangeError as error:
                with self._simulation.judging():
                    assert may_be_passed and "no longer kept" in str(error), f"event-gap: {error}"
                self._world.sometimes("reader passed by retention")

    async def _read(self, queue, got, rng):
        cursor = "start"
        while True:
            with contextlib.closing(queue.events(cursor)) as stream:
                try:
                    async for event in stream:
                        got[event.partition].append(
                            (event.kind, event.offset, event.at_ms, event.raw_data)
                        )
                        cursor = event.cursor
                        if rng.chance(0.03):
                            break
                except OffsetOutOfRangeError:
                    raise
                except LogdError as error:
                    self._world.trace(f"a reader fails: {error}")
            await asyncio.sleep(rng.random() * rng.choice((0.1, 0.1, 3)))

    def check_events(self, *, is_all_kept):
        """Each reading is a piece of the log's events. Returns whether the last reach its end."""
        is_at_end = {}
        for name, by_partition in self._readings:
            for partition, got in enumerate(by_partition):
                logged = self._simulation.twin_of(name, partition).events
                starts = [0] if is_all_kept else range(len(logged) + 1)
                ends = [at + len(got) for at in starts if logged[at : at + len(got)] == got]
                assert ends, f"event-gap: {name}[{partition}] {_difference(got, logged)}"
                is_at_end[name, partition] = len(logged) in ends
        return all(is_at_end.values())


def _difference(got, logged):
    start = logged.index(got[0]) if got[0] in logged else 0
    pairs = zip(got, [*logged[start:], None], strict=False)
    return next((f"has {a} for {b}" for a, b in pairs if a != b), f"begins with {got[0]}")
