"""The part of a flow around one job, as a tree."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import Final

from logd_client.aio import Admin
from logd_client.queue_values import Child, JobInfo
from logd_wire import job_headers
from logd_wire.errors import LogdError

#: A tree goes up so many levels, and reads so many other jobs.
LEVELS_UP: Final = 8
READS_MAX: Final = 30
#: Children of each job but the one in the middle.
_CHILDREN: Final = 8
_READ_S: Final = 3.0


@dataclass(slots=True)
class Node:
    """One job of a flow. Until it is read, it has what its parent or its child knows."""

    queue: str
    partition: int
    id: str
    state: str = ""
    name: str = ""
    error: str = ""
    children: list[Node] = field(default_factory=list)
    #: Of all its children: how many they are, and how many are done.
    count: int = 0
    done: int = 0
    is_current: bool = False
    #: It was looked for, and is gone or forbidden.
    is_missing: bool = False
    #: Known once it is read.
    position: str = ""

    @property
    def has_ended(self) -> bool:
        """Whether it and all below it are known to have ended."""
        is_known = self.count in (self.done, len(self.children))
        is_over = self.state in ("done", "failed", "gone")
        return is_over and is_known and all(each.has_ended for each in self.children)

    def fill(self, job: JobInfo, shown: tuple[Child, ...]) -> None:
        self.state, self.name, self.error = job.state, job.name, job.error
        self.position = job.position
        self.count = len(job.children)
        self.done = sum(child.state == "done" for child in job.children)
        self.children = [
            Node(each.queue, each.partition, each.id, each.state, each.name, each.error)
            for each in shown
        ]


async def tree_around(admin: Admin, job: JobInfo, children: tuple[Child, ...]) -> Node | None:
    """The top of the tree, in which `job` has these of its children; None if it is in no flow."""
    if not job.children and job.parent is None:
        return None
    top = Node(job.queue, job.partition, job.id, is_current=True)
    top.fill(job, children)
    unread, lowest = list(top.children), job
    for level in range(LEVELS_UP + 1):
        if lowest.parent is None:
            break
        above = Node(*lowest.parent, children=[top])
        parent = await _read(admin, above, job) if level < LEVELS_UP else None
        if parent is not None:
            unread += _adopt(above, parent, top)
        top = above
        if parent is None:
            break
        lowest = parent
    await _expand(admin, unread, job)
    return top


def _adopt(above: Node, parent: JobInfo, child: Node) -> list[Node]:
    """Give `above` the child among its nearest siblings, and return those."""
    places = [(each.queue, each.partition, each.id) for each in parent.children]
    own = (child.queue, child.partition, child.id)
    index = places.index(own) if own in places else 0
    start = max(0, min(index - _CHILDREN // 2, len(places) - _CHILDREN))
    above.fill(parent, parent.children[start : start + _CHILDREN])
    above.children[index - start : index - start + (own in places)] = [child]
    return [each for each in above.children if each is not child]


async def _expand(admin: Admin, unread: list[Node], member: JobInfo) -> None:
    left = READS_MAX
    while nodes := unread[:left]:
        left -= len(nodes)
        found = await asyncio.gather(*(_read(admin, node, member) for node in nodes))
        for node, job in zip(nodes, found, strict=True):
            if job is not None:
                node.fill(job, job.children[:_CHILDREN])
        unread = [child for node in nodes for child in node.children]


async def _read(admin: Admin, node: Node, member: JobInfo) -> JobInfo | None:
    """None also if the id belongs to a job of another flow by now, or was taken for a position."""
    try:
        reading = admin.queue(node.queue).get(node.id, partition=node.partition)
        job = await asyncio.wait_for(reading, _READ_S)
    except (LogdError, TimeoutError):
        job = None
    if job is None or (job.id, job.header(job_headers.FLOW)) != (
        node.id,
        member.header(job_headers.FLOW),
    ):
        node.is_missing = True
        return None
    return job
