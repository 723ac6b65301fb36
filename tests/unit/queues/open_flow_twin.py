"""Open flows without moves: every call changes child and parent at once, as a script on Redis does.

A queue whose moves have all ended must agree with it.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field


@dataclass(eq=False)
class Job:
    id: str
    state: str = "waiting"
    delay: int = 0
    parent: Job | None = None
    policy: str = ""
    is_doomed: bool = False
    #: By id: `pending`, `done`, `failed` or `fatal`.
    children: dict = field(default_factory=dict)


class OpenFlowTwin:
    """It knows jobs by their ids, and nothing of steps."""

    def __init__(self):
        self.jobs, self.seen = {}, Counter()

    def add(self, node, parent=None):
        """A taken id joins the job that has it."""
        name, children = node.address.split("/")[2], node.children
        if name in self.jobs:
            self.seen["joined" if parent else "root taken"] += 1
        else:
            delay = node.headers.get("delay", 0)
            state = "held" if children else "delayed" if delay else "waiting"
            self.jobs[name] = Job(name, state, delay if children else 0)
        job = self.jobs[name]
        if parent:
            job.parent, job.policy = parent, node.headers["on_failure"]
            if job.state == "done" or parent.children.get(name) != "fatal":
                parent.children[name] = "done" if job.state == "done" else "pending"
        self.adopt(job, children)

    def adopt(self, job, nodes):
        for each in nodes:
            self.add(each, job)
        if nodes:
            self._start_if_ready(job)

    def _start(self, job, *, is_delayed=True):
        if job.state == "held":
            job.state, job.delay = "delayed" if job.delay and is_delayed else "waiting", 0

    def _start_if_ready(self, job, **options):
        if "pending" not in job.children.values():
            self._start(job, **options)

    def _awaiting(self, job):
        parent = job.parent
        is_there = parent and self.jobs.get(parent.id) is parent
        return parent if is_there and parent.children.get(job.id) == "pending" else None

    def complete(self, job):
        """Returns the refusal, if there is one; so does `hold`."""
        outcomes = job.children.values()
        if refusal := "pending" if "pending" in outcomes else "failed" * ("fatal" in outcomes):
            self.seen[f"completion refused: {refusal}"] += 1
            return refusal
        job.state, job.is_doomed = "done", False
        if parent := self._awaiting(job):
            parent.children[job.id] = "done"
            self._start_if_ready(parent)
        return ""

    def hold(self, job, child=None):
        outcomes = [job.children.get(child)] if child else job.children.values()
        refusal = (
            "failed" if "fatal" in job.children.values() else "ended" * ("pending" not in outcomes)
        )
        job.state = job.state if refusal else "held"
        self.seen[f"hold: {refusal}"] += 1
        return refusal

    def fail(self, job):
        job.state, job.is_doomed, job.delay = "failed", False, 0
        if not (parent := self._awaiting(job)):
            return
        self.seen[job.policy] += 1
        if job.policy == "remove":
            del parent.children[job.id]
        elif job.policy != "wait":
            parent.children[job.id] = "fatal" if job.policy == "fail" else "failed"
        if job.policy == "fail":
            parent.is_doomed = parent.state != "failed"
            parent.state = "waiting" if parent.state == "delayed" else parent.state
        if job.policy in ("fail", "continue"):
            self._start(parent)
        self._start_if_ready(parent)

    def retry(self, job):
        job.state = "waiting"
        if job.parent and job.id in job.parent.children:
            job.parent.children[job.id] = "pending"

    def detach(self, job):
        if parent := self._awaiting(job):
            del parent.children[job.id]
            self._start_if_ready(parent, is_delayed=False)
        job.parent = None

    def remove(self, job):
        self.detach(job)
        del self.jobs[job.id]
