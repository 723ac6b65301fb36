"""How many jobs a worker asks of each partition, when all of them share its handlers."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Collection
from typing import Final

from logd_client._core.jobs.work_session import WorkSession

#: A worker fetches ahead as many jobs as it has run within this time.
RECENT_MS: Final = 100.0
AHEAD_JOBS_MAX: Final = 8_000
AHEAD_BYTES_MAX: Final = 16 * 2**20


class _Pace:
    """How many jobs a session has finished lately, and how large its jobs are."""

    def __init__(self) -> None:
        self.recent = 0
        self.job_bytes = 1


class Windows:
    """The division of a worker's idle handlers among its sessions.

    Every session is offered all idle handlers, since nobody knows where the next job appears.

    A session whose job found them taken is `passed_over`. It is offered the next idle handler
    alone, so that a leader that responds faster cannot starve it.

    The window of a session that holds nothing is set again only when its own pace changes, or when
    the common offer has halved or doubled. The work for a job thus does not grow with the sessions.
    """

    def __init__(self) -> None:
        self._paces: dict[WorkSession, _Pace] = {}
        self._finished: deque[tuple[float, WorkSession, int]] = deque()
        #: In order, each with the end of its turn once that has begun.
        self._turns: dict[WorkSession, float] = {}
        #: The sum over all paces.
        self._recent = 0
        #: The sessions whose window the next deal sets.
        self._active: dict[WorkSession, None] = {}
        #: What the last deal to all sessions has offered, and on which terms.
        self._offer = 0
        self._terms: tuple[int, WorkSession | None] = (0, None)
        #: Sessions that may have something to tell their leader; the driver clears it.
        self.changed: dict[WorkSession, None] = {}

    @property
    def sessions(self) -> Collection[WorkSession]:
        return self._paces.keys()

    @property
    def recent(self) -> int:
        """How many quick jobs have ended within RECENT_MS."""
        return self._recent

    @property
    def has_turns(self) -> bool:
        """Whether a session that was passed over is to get the next idle handler."""
        return bool(self._turns)

    def add(self, session: WorkSession) -> None:
        self._paces[session] = _Pace()
        self._active[session] = None

    def remove(self, session: WorkSession) -> None:
        if recent := self._paces.pop(session).recent:
            self._recent -= recent
            self._finished = deque(each for each in self._finished if each[1] is not session)
        self._active.pop(session, None)
        self.changed.pop(session, None)
        self._turns.pop(session, None)

    def arrived(self, session: WorkSession, jobs: int, size: int) -> None:
        """`jobs` of `size` bytes in all have come."""
        pace = self._paces[session]
        pace.job_bytes = max(1, size // jobs, pace.job_bytes * 7 // 8)
        self._active[session] = None
        self._turns.pop(session, None)

    def finished(self, session: WorkSession, jobs: int, now_ms: float) -> None:
        """`jobs` have ended, each within RECENT_MS of its start."""
        self._count(session, jobs)
        self._finished.append((now_ms + RECENT_MS, session, jobs))

    def _count(self, session: WorkSession, jobs: int) -> None:
        if (pace := self._paces.get(session)) is not None:
            pace.recent += jobs
            self._recent += jobs
            self._active[session] = None

    def passed_over(self, session: WorkSession) -> None:
        if session in self._paces:
            self._turns.setdefault(session, math.inf)

    def deal(self, handlers: int, unanswered: int, now_ms: float) -> float:
        """Set the sessions' windows, and return when to do so again.

        `unanswered` counts all runs that wait for a handler or have one, lost runs too. Without
        `handlers`, all windows are 0.
        """
        while self._finished and self._finished[0][0] <= now_ms:
            _, session, jobs = self._finished.popleft()
            self._count(session, -jobs)
        chosen = self._whose_turn(now_ms) if unanswered < handlers else None
        recent = self._recent
        offer = max(0 if chosen else handlers - unanswered, min(handlers, recent))
        is_similar = offer <= 2 * self._offer and self._offer <= 2 * offer
        if not is_similar or self._terms != (handlers, chosen):
            self._offer, self._terms = offer, (handlers, chosen)
            self._active = dict.fromkeys(self._paces)
        for session in self._active:
            pace = self._paces[session]
            share = max(0, handlers - unanswered + len(session.held))
            if chosen not in (None, session):
                share = min(share, len(session.held))
            # Handlers that run quick jobs of other sessions are as good as idle.
            soon = min(handlers, recent - pace.recent)
            fitting = AHEAD_BYTES_MAX // len(self._paces) // pace.job_bytes
            ahead = 0 if session.limited else min(pace.recent, AHEAD_JOBS_MAX, fitting)
            window = max(share, soon) + ahead if handlers else 0
            if window != session.window or session.limited:
                session.window = window
                self.changed[session] = None
        self._active = {
            each: None for each in self._active if each.held or each.limited or each is chosen
        }
        return now_ms + RECENT_MS / 2 if recent or chosen else math.inf

    def _whose_turn(self, now_ms: float) -> WorkSession | None:
        for session, end_ms in list(self._turns.items()):
            if now_ms < end_ms:
                self._turns[session] = min(end_ms, now_ms + RECENT_MS)
                return session
            del self._turns[session]
        return None
