"""The clock for stored times and ages: all nodes share it, and it ignores a wrong wall clock.

Its times are no dates. One that goes to a client needs `calendar_offset_ms` added.
"""

from __future__ import annotations

import asyncio
import logging
import math

from logd.model.clocks import AGREEMENT_MS, CONFIRM_MS, SKEW_MS_MAX, ClockReading, Standing
from logd.model.units import rough_duration
from logd.runtime.calendar_clock import CalendarClock
from logd.storage import ClockGuard, Files, Moment, load_clock, store_clock
from logd.storage.clock_guard import NOISE_MS, SETTLE_MS

_logger = logging.getLogger("logd.clock")


class SteadyClock:
    """This node's steady clock, as a `ClockNow`.

    `logd.storage.clock_guard` has the rules, and `cluster.timekeeper` keeps it with the peers'.
    """

    def __init__(self, calendar: CalendarClock, files: Files) -> None:
        self.calendar = calendar
        self.monotonic_ms = calendar.monotonic_ms
        self._files = files
        boot_id, boot_ms = calendar.boot_time()
        self.guard = ClockGuard(
            wall_ms=calendar.wall_ms(), boot_ms=boot_ms, boot_id=boot_id, saved=load_clock(files)
        )
        #: Whether this node applies the rules. If not, it copies the controller's clock.
        self.decides = False
        #: Set by a change that a crash must not forget.
        self.is_unsaved = asyncio.Event()
        if self.guard.standing is Standing.NEW:
            self.is_unsaved.set()
        self._offset_ms = 0
        # What the calendar did before this node ran is not known.
        self._dated_since_ms = math.inf
        self._reported = self.guard.state._replace(braked=False)
        self._is_outvoted = False

    def wall_ms(self) -> int:
        """Return the time without the wall clock's jumps. Any thread."""
        return self.guard.steady_ms(self.calendar.boot_time().ms)

    def reading(self) -> ClockReading:
        state = self.guard.state_at(self.calendar.boot_time().ms)
        return ClockReading(self.guard.standing, state, self.calendar.machine.wall_ms())

    def calendar_offset_ms(self) -> int:
        """How far the calendar is ahead of this clock."""
        before_ms, wall_ms = self.wall_ms(), self.calendar.wall_ms()
        is_ahead = wall_ms - self._offset_ms > before_ms + NOISE_MS
        # A pause between the two readings looks like a step.
        after_ms = self.wall_ms() if is_ahead else before_ms
        if not before_ms - NOISE_MS <= wall_ms - self._offset_ms <= after_ms + NOISE_MS:
            step_ms, self._offset_ms = wall_ms - after_ms - self._offset_ms, wall_ms - after_ms
            # Smaller steps also come from the guard, which leads this clock to the calendar.
            if abs(step_ms) >= 4 * NOISE_MS:
                _logger.warning(
                    "the wall clock was set %s by %s: schedules follow it, and no delay or"
                    " retention ends early",
                    "forward" if step_ms > 0 else "back",
                    rough_duration(abs(step_ms)),
                )
        if self._offset_ms <= -4 * NOISE_MS:
            self._dated_since_ms = math.inf
        return self._offset_ms

    def possible_dates(self) -> tuple[int, int]:
        """The earliest and the latest that the date may be. Any thread.

        After a large jump either clock may be the right one, and no write is refused for that.
        """
        steady_ms, calendar_ms = self.wall_ms(), self.calendar.wall_ms()
        if abs(calendar_ms - steady_ms) <= SKEW_MS_MAX:
            return calendar_ms, calendar_ms
        return min(steady_ms, calendar_ms), max(steady_ms, calendar_ms)

    def trusted_since_ms(self) -> int:
        """Nothing counts as older than this; while the clocks are apart, nothing as old at all."""
        state = self.guard.state
        return self.wall_ms() if state.braked else state.trusted_since_ms

    def check(self) -> Moment:
        """Compare the clocks and return what ages are counted with; log what has changed."""
        # In this order, a pause between the two does not look like a calendar that went back.
        boot_ms, calendar_ms = self.calendar.boot_time().ms, self.calendar.wall_ms()
        if self.decides:
            self.guard.observe(calendar_ms, boot_ms)
        else:
            self.guard.advance(boot_ms)
        if self.guard.standing is Standing.RUNNING:
            self._report_changes()
            self._report_own_clock(self.calendar.machine.wall_ms() - calendar_ms)
            if self.calendar_offset_ms() > -4 * NOISE_MS:
                self._dated_since_ms = min(self._dated_since_ms, self.wall_ms())
        return self.moment()

    def moment(self) -> Moment:
        """What the last check found."""
        state, now_ms = self.guard.state, self.guard.now_ms()
        brake = self._brake_in_words() if state.braked else ""
        margin_ms = state.steady_ms - now_ms
        return Moment(now_ms, brake, state.trusted_since_ms, margin_ms, self._dated_since_ms)

    def _brake_in_words(self) -> str:
        state = self.guard.state
        settles = rough_duration(max(SETTLE_MS - state.braked_for_ms, 0))
        distance = _distance(state.calendar_offset_ms)
        return (
            f"nothing is deleted by age: the wall clock is {distance} what it"
            f" should be; ends when it comes back, or in {settles} if it jumps no more"
        )

    def _report_changes(self) -> None:
        before, self._reported = self._reported, (state := self.guard.state)
        if state.steps != before.steps or state.trusted_since_ms > before.trusted_since_ms:
            self._offset_ms = state.calendar_offset_ms
            _logger.warning(
                "the wall clock is believed from now on, after a jump or a long downtime: stored"
                " records and offsets may stay for up to one more retention period"
            )
            self.is_unsaved.set()
        elif before.braked and not state.braked:
            _logger.warning("the wall clock came back: retention by age goes on")
        if state.is_downtime_doubted and state.resumed_ms != before.resumed_ms:
            _logger.warning(
                "no peer confirms a downtime of %s: delays and TTLs that ended in it wait for %s,"
                " in case the clock is corrected",
                rough_duration(state.downtime_ms),
                rough_duration(CONFIRM_MS),
            )
        if state.braked and not before.braked:
            _logger.error("%s", self._brake_in_words())

    def _report_own_clock(self, ahead_ms: int) -> None:
        before, self._is_outvoted = self._is_outvoted, abs(ahead_ms) > AGREEMENT_MS
        if self._is_outvoted and not before:
            _logger.warning(
                "this machine's clock is %s the cluster's time, which the node goes by; check NTP",
                _distance(ahead_ms),
            )

    def save(self) -> None:
        """Keep it for the next start; on the writer, or before anything writes."""
        store_clock(self._files, self.guard.saved)


def _distance(ahead_ms: int) -> str:
    return f"{rough_duration(abs(ahead_ms))} {'ahead of' if ahead_ms > 0 else 'behind'}"
