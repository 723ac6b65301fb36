"""The time of one queue. Its log holds deadlines, which a step of the clock would bring closer."""

from __future__ import annotations

from logd.queues.queue import Queue
from logd.queues.steps import ClockMark
from logd.runtime.steady_clock import SteadyClock

#: A smaller change of the distance to the calendar is not worth a turn.
_UNLOGGED_MS_MAX = 1_000


class QueueClock:
    """The steady clock without the steps that it has made in a queue's life, as a `ClockNow`."""

    def __init__(self, steady: SteadyClock, cluster_id: bytes | None = None) -> None:
        self._cluster = (cluster_id or b"")[:4]
        self._steady, self._guard = steady, steady.guard
        self.monotonic_ms = steady.monotonic_ms
        self._boot_time = steady.calendar.boot_time
        #: The part of the steady clock's steps that came before this queue.
        self._before_ms = self._guard.state.stepped_ms
        self._informed_steps = self._guard.state.steps
        #: How far the steady clock is behind the calendar, and the queue's time by its log.
        self._behind_ms = self._logged_ms = 0

    def resume(self, mark: ClockMark) -> None:
        """Go on from the queue's last turn."""
        state = self._guard.state
        if mark.cluster == self._cluster and mark.steps <= state.steps:
            self._before_ms = mark.stepped_ms - mark.lag_ms
        elif mark.cluster:
            # The queue is restored, or its clock is lost. Only the calendar connects the two.
            behind_ms = mark.behind_ms - max(self._steady.calendar_offset_ms(), 0)
            self._before_ms = state.stepped_ms - mark.lag_ms - behind_ms
        self._logged_ms = mark.lag_ms + mark.behind_ms

    def mark(self) -> ClockMark:
        state = self._guard.saved.state
        lag_ms = state.stepped_ms - self._before_ms
        fields = lag_ms, state.steps, state.stepped_ms, self._behind_ms, self._cluster
        return tuple.__new__(ClockMark, fields)

    @property
    def lag_ms(self) -> int:
        """How far it is behind the append times."""
        return self._guard.saved.state.stepped_ms - self._before_ms

    def wall_ms(self) -> int:
        _, since_ms, state = self._guard.saved
        steady_ms = state.steady_ms + self._boot_time().ms - since_ms
        return steady_ms - state.stepped_ms + self._before_ms

    def arrival_ms(self, appended_ms: int) -> int:
        """When a record with this append time came, at the latest. Any thread."""
        if appended_ms <= 0:
            return self.wall_ms()
        appended_ms = max(appended_ms, self._guard.state.trusted_since_ms)
        return min(appended_ms - self.lag_ms, self.wall_ms())

    def age_ms(self, appended_ms: int) -> int:
        """The age of a record. One from before the last step counts as from before all steps."""
        now_ms, since_ms = self._steady.wall_ms(), self._guard.state.trusted_since_ms
        if not since_ms or since_ms <= appended_ms <= now_ms + _UNLOGGED_MS_MAX:
            return max(now_ms - appended_ms, 0)
        return max(self.wall_ms() - appended_ms, now_ms - since_ms)

    def earliest_append_ms(self, at_ms: int) -> int:
        """A lower bound for the append time of what happened at this time. Any thread."""
        appended_ms = at_ms + self.lag_ms
        is_after_steps = appended_ms >= self._guard.state.trusted_since_ms > 0
        return appended_ms - self._guard.state.led_ms if is_after_steps else min(at_ms, appended_ms)

    def calendar_offset_ms(self) -> int:
        """How far the calendar is ahead of it."""
        return self._steady.calendar_offset_ms() + self.lag_ms

    def inform(self, queue: Queue) -> bool:
        """Tell a queue how the clocks stand. Returns whether one was set since the last call."""
        schedules, offset_ms = queue.state.schedules, self.calendar_offset_ms()
        is_set = schedules.calendar_offset_ms != offset_ms
        schedules.follow_calendar(offset_ms)
        queue.doubted = self._doubted()
        if has_stepped := self._informed_steps != self._guard.state.steps:
            self._informed_steps = self._guard.state.steps
            # A corrected downtime takes the calendar back without a change of the offset.
            schedules.doubt_future_ticks(self.wall_ms())
        self._behind_ms = max(offset_ms - (lag_ms := self.lag_ms), 0)
        if has_stepped or abs(lag_ms + self._behind_ms - self._logged_ms) > _UNLOGGED_MS_MAX:
            self._logged_ms, is_set = lag_ms + self._behind_ms, True
            if queue.state.seen_end:
                # A backup has the log, but not the clock.
                queue.force_turn()
        return is_set

    def _doubted(self) -> range:
        """The times that have passed only if a single wall clock is right."""
        state = self._guard.state
        if not state.is_downtime_doubted:
            return range(0)
        end_ms = state.resumed_ms - self.lag_ms
        return range(end_ms - state.downtime_ms, end_ms)
