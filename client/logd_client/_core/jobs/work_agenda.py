"""When a worker has to look at each of its sessions again."""

from __future__ import annotations

import heapq
import itertools
import math

from logd_client._core.jobs.work_session import WorkSession


class Agenda:
    """A heap of sessions by their earliest deadline."""

    def __init__(self) -> None:
        self._due_ms: dict[WorkSession, float] = {}
        #: An entry whose time is not the session's deadline any more is void.
        self._heap: list[tuple[float, int, WorkSession]] = []
        self._order = itertools.count()

    def add(self, session: WorkSession, due_ms: float) -> None:
        """An earlier deadline stays."""
        if due_ms < self._due_ms.get(session, math.inf):
            self._due_ms[session] = due_ms
            heapq.heappush(self._heap, (due_ms, next(self._order), session))

    @property
    def next_ms(self) -> float:
        heap = self._heap
        while heap and self._due_ms.get(heap[0][2]) != heap[0][0]:
            heapq.heappop(heap)
        return heap[0][0] if heap else math.inf

    def take_due(self, now_ms: float) -> list[WorkSession]:
        due = []
        while self.next_ms <= now_ms:
            due.append(heapq.heappop(self._heap)[2])
            del self._due_ms[due[-1]]
        return due
