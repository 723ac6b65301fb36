"""The naive queue with schedules and flows, and a rig whose moves lead back to it."""

from __future__ import annotations

from types import SimpleNamespace

from logd_wire import decode_batch

from logd.queues import listing, steps
from logd.queues.steps import JobState
from logd.runtime.messages.forwarder import _outgoing
from logd.runtime.queues import schedules
from logd.runtime.queues.children import read_endings
from logd.runtime.queues.fields import Fields
from logd.runtime.queues.flows import FlowContext
from logd.runtime.queues.roles import stored_options
from tests.support.flows import batch_of
from tests.unit.queues.rig import Rig
from tests.unit.queues.twin import Sent, Twin

QUEUE_IDS = {"q": b"q" * 16, "other": b"o" * 16}
PLACE = FlowContext(
    "q", 0, SimpleNamespace(level=23, early_jobs=None, topic_ids=QUEUE_IDS, stored_name=str)
)

#: What a child does to its held parent, by its policy and by what is known of it.
EFFECTS = {
    "fail": {"failed": "fails", "discarded": "fails", "gone": "fails"},
    "ignore": {"failed": "ended", "discarded": "ended", "gone": "ended"},
    "continue": {"failed": "starts", "discarded": "starts", "gone": "starts"},
    "wait": {"failed": "awaited", "discarded": "ended", "gone": "fails"},
}


def effect(child):
    return ({"pending": "awaited", "done": "ended"} | EFFECTS[child.policy])[child.outcome]


class FlowTwin(Twin):
    """It knows children by their headers, and only schedules with an interval."""

    def __init__(self, config):
        super().__init__(config)
        self.headers, self._policies = {}, {}
        #: By offset: a parent's children, and the parents that are to fail.
        self.children, self.doomed = {}, set()
        #: By name.
        self.schedules = {}
        #: The ids of the jobs that ticks owe, and of those that have arrived.
        self.ticks, self.tick_jobs = [], []

    def record(self, offset, record, at_ms):
        headers = self.headers[offset] = {k[5:]: v.decode() for k, v in record.headers}
        if "to" in headers:
            self._policies[headers["flow"], headers["id"]] = headers.get("on-failure", "fail")
        elif "kind" not in headers:
            delay = int(headers.get("delay", 0))
            self.produced(offset, Sent(at_ms, id=headers["id"].encode(), delay=delay))

    def compare(self, state):
        super().compare(state)
        held = listing.page(state, JobState.HELD, None, 10**6).values()
        assert [job.offset for job in held] == [job.offset for job in self.of("held")], "held"
        known = {at: each.outcomes for at, each in state.flows.parents.items()}
        alive = {at: some for at, some in self.children.items() if self.jobs[at].state != "gone"}
        assert known == {at: [each.outcome for each in some] for at, some in alive.items()}
        found = listing.page(state, JobState.SCHEDULED, None, 10**6).values()
        expected = sorted((s.offset, s.next_ms, s.ticks) for s in self.schedules.values())
        assert [(each.offset, each.due_ms, each.ticks) for each in found] == expected

    def _arrived(self, step):
        super()._arrived(step)
        for offset in range(step.first, step.first + step.size):
            headers, job = self.headers[offset], self.jobs[offset]
            if "tick" in headers:
                self.tick_jobs.append(headers["id"])
            if "children" in headers and job.duplicate_of is None:
                job.state, job.due_ms = "held", 0
                self.children[offset] = [
                    SimpleNamespace(
                        queue=queue, policy=self._policies[headers["flow"], name], outcome="pending"
                    )
                    for queue, _, name in (line.split("/") for line in headers["children"].split())
                ]

    def _staged(self, step):
        self._job(step.root, "held")

    def _learn(self, job, child, outcome, at_ms):
        if child.outcome == "done":
            return
        was_pending = child.outcome == "pending"
        child.outcome = "gone" if outcome == "discarded" and not was_pending else outcome
        self.seen[f"{child.policy} {child.outcome}"] += 1
        if job.state != "held" or job.offset in self.doomed:
            return
        if effect(child) == "fails":
            self.doomed.add(job.offset)
        elif effect(child) == "starts" or {*map(effect, self.children[job.offset])} == {"ended"}:
            self._wait(job, at_ms, job.sent.delay)

    def _reported(self, step):
        for report in step.reports:
            said, own = self.headers[report.offset], self.headers[report.parent]
            flow = own["flow"], own.get("from", f"q/0/{report.parent}"), f"q/0/{own['id']}"
            assert (said["flow"], said["from"], said["parent"]) == flow, f"wrong-parent: {step}"
            child = self.children[report.parent][int(said["index"])]
            self._learn(self.jobs[report.parent], child, said["outcome"], step.at_ms)

    def _orphaned(self, step):
        for offset, children in self.children.items():
            for child in children:
                if QUEUE_IDS[child.queue] == step.queue_id and child.outcome == "pending":
                    self._learn(self.jobs[offset], child, "gone", step.at_ms)

    def _failed(self, step):
        for each in step.jobs:
            if each.reason == "child":
                assert each.offset in self.doomed, f"early: {step}"
                self._end(self._job(each.offset, "held"), "failed", step.at_ms, each.error)
            else:
                super()._failed(step._replace(jobs=(each,)))

    def _end(self, job, *arguments, **options):
        self.doomed.discard(job.offset)
        super()._end(job, *arguments, **options)

    def _revived(self, step):
        super()._revived(step)
        for job in (self.jobs[offset] for offset in step.offsets if offset in self.children):
            job.sent, children = job.sent._replace(delay=0), self.children[job.offset]
            effects = {*map(effect, children)}
            if "starts" not in effects and effects != {"ended"}:
                job.state = "held"
                if any(effect(each) == "fails" and each.outcome != "failed" for each in children):
                    self.doomed.add(job.offset)

    def _declared(self, step):
        headers = self.headers[step.offset]
        before = self.schedules.get(headers["id"])
        if before is None or self.headers[before.offset] != headers:
            assert step.next_ms % int(headers["every"]) == 0, f"off-the-grid: {step}"
            made = SimpleNamespace(offset=step.offset, next_ms=step.next_ms, ticks=0)
            self.schedules[headers["id"]] = made

    def _unscheduled(self, step):
        del self.schedules[self.headers[step.offset]["id"]]

    def _ticked(self, step):
        for offset, tick_ms, next_ms in step.ticks:
            name, every_ms = self.headers[offset]["id"], int(self.headers[offset]["every"])
            schedule = self.schedules[name]
            assert schedule.next_ms == tick_ms == next_ms - every_ms, f"tick-skipped: {step}"
            assert tick_ms <= step.at_ms, f"early: {step}"
            schedule.next_ms, schedule.ticks = next_ms, schedule.ticks + 1
            self.ticks.append(f"{name}@{tick_ms}")


class FlowRig(Rig):
    """The partition `q/0`. The queue `other` takes children, and never reports."""

    place = PLACE

    def __init__(self, **config):
        super().__init__(**config)
        self.twin = FlowTwin(self.queue.config)

    def produce(self, records):
        batch = batch_of(records)
        first = self._append(batch)
        for offset, each in enumerate(records, first):
            self.twin.record(offset, each, self.wall_ms)
        self.queue.arrive(first, stored_options(batch, self.queue.config, self.place), self.wall_ms)
        return first

    def fields(self, offset):
        data, _ = self.view.read(offset, bytes_max=1, limit_offset=self.view.written_end_offset)
        (found,) = (each for each in decode_batch(data) if each.offset == offset)
        return Fields(found)

    def tick(self):
        state = self.queue.state
        if steps.Kind.TICK not in state.forwards.owed:
            due = state.schedules.due(self.wall_ms, 9)
            terms = (
                (at, state.schedules.by_offset[at], schedules.timing_of(self.fields(at)))
                for at in due
            )
            ticks = tuple(schedules.next_tick(*each, 0, self.wall_ms) for each in terms)
            self.queue.forward(steps.Ticked(self.wall_ms, ticks))

    def move(self, kind, most=100, refused=()):
        """Begin a move, or send and end the one that is under way."""
        self.turn()
        forwards = self.queue.state.forwards
        if move := forwards.moves.get(kind):
            refused = tuple(at for at in refused if at in move.entries)
            turns = {at: entry.turn for at, entry in move.entries.items() if at not in refused}
            made = [
                _outgoing(
                    kind,
                    self.fields(move.entries[at].source or at),
                    move.entries[at],
                    ending,
                    PLACE,
                )
                for at, ending in read_endings(self.view, turns).items()
            ]
            if records := [each.record for each in made if each.to.queue == "q"]:
                self.produce(records)
            self.queue.forward(steps.Forwarded(kind, refused))
        elif offsets := tuple(forwards.owed.get(kind, ()))[:most]:
            target = steps.MoveTarget(QUEUE_IDS["q"], offsets, 2)
            self.queue.forward(steps.Forwarding(self.wall_ms, offsets, kind, 5, 6, (target,)))
