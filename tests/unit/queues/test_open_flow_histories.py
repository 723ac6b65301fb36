"""Random histories of open flows: they agree with their twin and their log, and no parent hangs."""

from __future__ import annotations

import itertools
from collections import Counter
from types import SimpleNamespace

import pytest

from logd.model.queue_config import KEEP_ALL
from logd.model.work import JobFailure, JobRetry, WorkAttach, WorkRequest
from logd.queues import dependencies
from logd.queues.steps import JobState, Kind
from logd.runtime.queues.flows import FlowContext
from logd.testing.rng import SimRng
from tests.support.flows import adoption, node, open_flow
from tests.support.samples import long_case
from tests.unit.queues.flow_twin import PLACE, QUEUE_IDS, FlowRig
from tests.unit.queues.open_flow_twin import OpenFlowTwin

POLICIES = list(dependencies.OPEN_POLICIES.values())
ACTS = {"add": 2, "adopt": 3, "take": 6, "answer": 9, "retry": 1.5, "wait": 1}
ACTS |= dict.fromkeys(("detach", "remove", "lose_worker"), 0.8)


class OpenRig(FlowRig):
    """It compares the state with replays and checkpoints, and leaves the steps to the history."""

    place = FlowContext("q", 0, SimpleNamespace(**vars(PLACE.image) | {"level": 15}))

    def __init__(self):
        super().__init__(keep_done=KEEP_ALL, losses_max=-1)
        ignored = dict.fromkeys(("follow", "compare", "record"), lambda *_: None)
        self.twin = SimpleNamespace(**ignored)

    def worker(self, held=(), *, knows_kin=True, **frame):
        self._attempt += 1
        attach = WorkAttach(b"", 0, 1, self._attempt, 10**6, tuple(held), knows_kin=knows_kin)
        first = WorkRequest(1, self.queue.state.lease, **frame)
        return self.queue.attach(attach, first, self.now_ms, self.wall_ms)

    def move_all(self):
        while self.turn() or self.queue.state.forwards:
            for kind in Kind:
                self.move(kind)


class History:
    """With `is_racing`, calls overtake moves, so that the twin does not apply."""

    def __init__(self, seed, *, is_racing):
        self.rng, self.rig, self.twin = SimRng(seed), OpenRig(), OpenFlowTwin()
        self.is_racing, self.tokens = is_racing, itertools.count()

    @property
    def state(self):
        return self.rig.queue.state

    def ids(self, *states):
        found = self.state.ids.items()
        return [name.decode() for name, at in found if self.state.state_of(at) in states]

    def pick(self, *states):
        names = self.ids(*states)
        name = self.rng.choice(names) if names else ""
        return name, self.state.ids.get(name.encode())

    def tell_twin(self, call, name, *arguments):
        if not self.is_racing:
            return getattr(self.twin, call)(self.twin.jobs[name], *arguments)
        return None

    def run(self, count):
        for name in self.rng.choices(list(ACTS), list(ACTS.values()), k=count):
            getattr(self, name)()
            self.interrupt()
            while self.state.forwards and not (self.is_racing and self.rng.chance(0.3)):
                self.rig.move(self.rng.choice((Kind.CHILD, Kind.REPORT)), self.rng.randint(1, 9))
                self.interrupt()
            if not self.is_racing:
                self.compare()
        self.finish()

    def interrupt(self):
        self.rig.turn(checkpoints=self.rng.chance(0.05))
        del self.rig.replicas[1:-1]
        if self.rng.chance(0.03):
            self.rig.fail_over()
            for family in self.state.dependencies.families.values():
                for child in filter(lambda each: each.report, family.children.values()):
                    assert self.rig.fields(child.report).get("logd-kind") == b"report"

    def compare(self):
        known, found = self.state.dependencies, {}
        for name, offset in self.state.ids.items():
            family = known.families.get(offset, dependencies.Family())
            children = {
                address.decode()[4:]: "fatal" if child.is_fatal else child.outcome
                for address, child in family.children.items()
            }
            found[name.decode()] = self.state.state_of(offset), children, offset in known.doomed
        jobs = self.twin.jobs.values()
        assert found == {job.id: (job.state, job.children, job.is_doomed) for job in jobs}

    def finish(self):
        """Once the other jobs are removed, no parent stays held and nothing is remembered."""
        self.rig.worker()
        self.rig.move_all()
        while self.state.ids:
            free = [at for at in self.state.alive if at not in self.state.flows.held]
            assert self.rig.queue.discard(free, self.rig.wall_ms), "a parent hangs"
            self.rig.move_all()
        assert not any(vars(self.state.dependencies).values())

    # --- calls -------------------------------------------------------------------------------

    def children(self, parent, used, depth):
        """A child's number is above its parent's, so that there is no cycle."""
        nodes = []
        for _ in range(self.rng.randint(depth == 0, 2) if depth < 2 else 0):
            name = str(int(parent) + self.rng.randint(1, 6))
            former = getattr(self.twin.jobs.get(name), "parent", None)
            # A client refuses to take a child from a parent that still exists.
            if name not in used and not (former and former.id in self.twin.jobs.keys() - {parent}):
                used.add(name)
                terms = {
                    "on_failure": self.rng.choice(POLICIES),
                    "delay": self.rng.choice((0, 0, 50)),
                }
                below = self.children(name, used, depth + 1)
                nodes.append(node(f"q/0/{name}", *below, join="note", **terms))
        return nodes

    def add(self):
        name = str(self.rng.randint(0, 40))
        if children := self.children(name, set(), 0):
            root = node(f"q/0/{name}", *children, join=1, delay=self.rng.choice((0, 50)))
            self.rig.produce(open_flow(root, next(self.tokens)))
            if not self.is_racing:
                self.twin.add(root)

    def adopt(self):
        name, offset = self.pick(*(JobState if self.rng.chance(0.3) else ["leased"]))
        if name and (children := self.children(name, set(), 0)):
            self.rig.produce(adoption(node(f"q/0/{name}", *children), offset, next(self.tokens)))
            self.tell_twin("adopt", name, children)

    def worker(self, **frame):
        holder = self.state.holders.get(1)
        self.rig.worker(holder.jobs if holder else (), **frame)
        return self.rig.turn()[1]

    def take(self):
        reply = self.worker(pull=2)
        for offset in () if self.is_racing else reply.offsets:
            job = self.twin.jobs[self.state.id_of[offset].decode()]
            job.state = "leased"
            assert job.is_doomed == bool(offset in reply.kin and reply.kin[offset].failed_child)

    def answer(self):
        name, offset = self.pick("leased")
        if not name:
            return
        child = self.rng.choice(("", "", str(int(name) + self.rng.randint(1, 6))))
        hold = JobRetry(offset, awaits=True, child=child.encode() and f"q/0/{child}".encode())
        frame, call = self.rng.choice((
            ({"settled": (offset,), "results": (b"1",)}, ("complete", name)),
            ({"retried": (hold,)}, ("hold", name, child)),
            ({"failed": (JobFailure(offset, "attempts", "Boom"),)}, ("fail", name)),
        ))  # fmt: skip
        refused, expected = self.worker(**frame).refused, self.tell_twin(*call)
        assert self.is_racing or refused == (((offset, expected),) if expected else ())

    def lose_worker(self):
        self.rig.worker()
        for job in self.twin.jobs.values():
            job.state = "waiting" if job.state == "leased" else job.state

    def wait(self):
        self.rig.turn(50)
        for job in self.twin.jobs.values():
            job.state = "waiting" if job.state == "delayed" else job.state

    def retry(self):
        name, offset = self.pick("done", "failed")
        if name:
            self.rig.queue.revive([offset], [JobState.DONE, JobState.FAILED], self.rig.wall_ms)
            self.tell_twin("retry", name)

    def detach(self):
        name, offset = self.pick("waiting", "leased", "held")
        if name:
            self.rig.queue.detach([offset])
            self.tell_twin("detach", name)

    def remove(self):
        name, offset = self.pick("waiting", "delayed", "held", "done", "failed")
        if name:
            self.rig.queue.discard([offset], self.rig.wall_ms)
            self.tell_twin("remove", name)


@pytest.mark.parametrize("seeds", [range(3), long_case(range(3, 200))], ids=str)
def test_open_flows_agree_with_their_twin_and_their_log(seeds):
    seen = Counter()
    for seed in seeds:
        print(f"seed {seed}")
        history = History(seed, is_racing=False)
        history.run(120)
        seen += history.twin.seen
    assert seen["joined"] and seen["hold: "] and seen["completion refused: pending"]
    rare = (*POLICIES, "root taken", "hold: failed", "hold: ended", "completion refused: failed")
    assert len(seeds) < 10 or all(seen[case] for case in rare)


@pytest.mark.parametrize("seeds", [range(2), long_case(range(2, 200))], ids=str)
def test_no_parent_hangs_when_calls_overtake_the_moves(seeds):
    for seed in seeds:
        print(f"seed {seed}")
        History(seed, is_racing=True).run(120)


def test_the_leader_fails_a_doomed_parent_for_a_worker_that_would_run_it():
    rig = OpenRig()
    parent = rig.produce(open_flow(node("q/0/p", node("q/0/c", on_failure="fail"))))
    rig.move_all()
    rig.queue.cancel([rig.queue.state.ids[b"c"]], rig.wall_ms)
    rig.move_all()
    assert rig.queue.state.state_of(parent) == "waiting"
    rig.worker(knows_kin=False, pull=1)
    assert (rig.given(), rig.queue.state.state_of(parent)) == ([], "failed")


@pytest.mark.parametrize(
    ("later", "state"),
    [
        (["continue"], "delayed"),
        (["ignore"], "delayed"),
        (["fail"], "waiting"),
        (["fail", "continue"], "waiting"),
    ],
)
def test_only_a_fatal_report_ends_the_delay_of_a_doomed_parent(later, state):
    rig = OpenRig()
    children = [node(f"q/0/{name}", on_failure=name) for name in later]
    first = node("q/0/first", on_failure="fail")
    parent = rig.produce(open_flow(node("q/0/p", first, *children, delay=50)))
    rig.move_all()
    for names, expected in ((["first"], "delayed"), (later, state)):
        rig.queue.cancel([rig.queue.state.ids[name.encode()] for name in names], rig.wall_ms)
        rig.move_all()
        assert rig.queue.state.state_of(parent) == expected


def test_a_child_that_is_listed_after_a_fatal_failure_has_the_new_policy_at_its_retry():
    rig = OpenRig()
    parent = rig.produce(open_flow(node("q/0/p", node("q/0/c", on_failure="fail"))))
    rig.move_all()
    child = rig.queue.state.ids[b"c"]
    rig.queue.cancel([child], rig.wall_ms)
    rig.move_all()
    again = node("q/0/p", node("q/0/c", join="note", on_failure="ignore"))
    rig.produce(adoption(again, parent, 1))
    rig.move_all()
    rig.turn(checkpoints=True)
    rig.fail_over()
    assert rig.queue.state.dependencies.obstacle(parent) == "failed"
    rig.queue.revive([child], [JobState.FAILED], rig.wall_ms)
    rig.move_all()
    rig.queue.cancel([child], rig.wall_ms)
    rig.move_all()
    assert rig.queue.state.dependencies.obstacle(parent) == ""


def test_a_parent_forgets_its_children_in_a_deleted_queue():
    rig = OpenRig()
    parent = rig.produce(open_flow(node("q/0/p", node("other/0/c"))))
    rig.move_all()
    rig.queue.orphan(QUEUE_IDS["other"], rig.wall_ms)
    rig.turn()
    assert rig.queue.state.state_of(parent) == "waiting"


def test_a_parent_takes_no_children_beyond_the_limit():
    rig = OpenRig()
    parent = rig.produce(open_flow(node("q/0/p", node("other/0/c"))))
    known = rig.queue.state.dependencies
    (child,) = known.families[parent].children.values()
    for place in range(2, dependencies.CHILDREN_MAX):
        known.put(parent, b"%d" % place, child._replace(place=place))
    offsets = [
        rig.produce(adoption(node("q/0/p", node(f"other/0/{name}")), parent, token))
        for token, name in enumerate(("last", "surplus", "c"))
    ]
    state = rig.queue.state
    assert [bool(state.duplicates.get(at)) for at in offsets] == [False, True, False]
    assert [state.forwards.owes(Kind.CHILD, at + 1) for at in offsets] == [True, False, True]
