"""A worker's windows, where some queues may use only a part of its handlers."""

from __future__ import annotations

from logd_client._core.jobs.work_session import WorkSession
from logd_client._core.jobs.work_windows import Windows

#: How many handlers, and the name of the share. All queues in one share divide its handlers.
_Share = tuple[int, str]


class Shares:
    """The Windows of a worker: one for each share, and one for the queues without a limit.

    A queue that is in several shares gets the smallest.
    """

    def __init__(self) -> None:
        self._common = Windows()
        #: As `Windows.changed`, for all of them.
        self.changed = self._common.changed
        self._limited: dict[_Share, Windows] = {}
        self._limits: dict[str, dict[str, int]] = {}
        self._homes: dict[WorkSession, Windows] = {}

    def of(self, session: WorkSession) -> Windows:
        return self._homes.get(session, self._common)

    def add(self, session: WorkSession) -> None:
        home = self._common
        if limits := self._limits.get(session.queue):
            share = min((handlers, name) for name, handlers in limits.items())
            home = self._limited.setdefault(share, Windows())
            home.changed = self.changed
        self._homes[session] = home
        home.add(session)

    def remove(self, session: WorkSession) -> None:
        self._homes.pop(session).remove(session)

    def limit(self, queue: str, share: str, handlers: int | None) -> None:
        """Put `queue` into a share of so many handlers, or with None take it out."""
        limits = self._limits.setdefault(queue, {})
        limits.pop(share, None)
        if handlers is not None:
            limits[share] = handlers
        for session in [each for each in self._homes if each.queue == queue]:
            self.remove(session)
            self.add(session)
            self.changed[session] = None
        self._limited = {key: each for key, each in self._limited.items() if each.sessions}

    def deal(self, handlers: int, unanswered: int, now_ms: float) -> float:
        """As `Windows.deal`. A session whose turn it is comes before those of other shares."""
        if not self._limited:
            return self._common.deal(handlers, unanswered, now_ms)
        # Handlers that run quick jobs are as good as idle.
        idle = 0 if self._common.has_turns else handlers - unanswered + self._common.recent
        times = []
        for (limit, _), windows in self._limited.items():
            most, held = min(limit, handlers), sum(len(each.held) for each in windows.sessions)
            times.append(windows.deal(most, max(held, most - max(0, idle)), now_ms))
            if windows.has_turns and held < most and idle > 0:
                idle, unanswered = 0, max(unanswered, handlers)
        return min(self._common.deal(handlers, unanswered, now_ms), *times)
