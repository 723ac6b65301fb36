"""`run(breaker=...)`: when a stream handler is called, and which failures use an attempt."""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable
from typing import Any, Final

from logd_client._core.job_breaker import Breaker, Circuit
from logd_client._core.job_policy import Fail
from logd_client._user_functions import NotRunError
from logd_client.read_errors import ReadSerializationError
from logd_client.values import Record

logger = logging.getLogger("logd.client.consumer")

#: A record's further trials use attempts. The records behind a bad one cannot overtake it, so
#: it would otherwise keep the breaker open for ever.
FREE_TRIALS_MAX: Final = 20


class StreamBreaker:
    """The circuit breaker of one `run`. A `call` is any object that stands for a handler's call."""

    def __init__(self, settings: Breaker, name: str, clock_s: Callable[[], float]) -> None:
        self.circuit = Circuit(settings)
        self._window, self._name, self._clock_s = settings.window, name, clock_s
        self._failed_trials: Counter[tuple[str, int, int]] = Counter()
        self.open_until_s = 0.0
        #: After a failed send, so many records must have theirs stored to restore trust.
        self._doubts = 0

    def state(self) -> str:
        """`closed`, `open` or `half-open`, as of now."""
        if self.circuit.state == "open" and self._clock_s() >= self.open_until_s:
            self.circuit.cooled()
        return self.circuit.state

    def allows_call(self) -> bool:
        return self.state() != "open" and self.circuit.trial is None

    def begin(self, call: object) -> None:
        """`call` starts. If the breaker is half-open, it is the trial, in place of any other."""
        self.circuit.release(self.circuit.trial)
        self.circuit.admits(call)

    def trusts_sends(self) -> bool:
        """Whether a call counts as a success when it returns, before its sends are stored.

        Exceptions would otherwise overtake the successes between them, and look like an outage.
        """
        return not self._doubts and self.circuit.state == "closed"

    def sends_ended(self, records: int, *, has_failed: bool) -> None:
        self._doubts = self._window if has_failed else max(0, self._doubts - records)

    def succeeded(self, call: object, times: int = 1) -> None:
        before = self.circuit.state
        for _ in range(min(times, self._window)):
            self.circuit.count(call, has_failed=False)
        if self.circuit.state != before:
            self._failed_trials.clear()
            logger.info("%s: a call has succeeded, and the breaker closes", self._name)

    def failed(self, call: object, record: Record[Any, Any], error: Exception) -> bool:
        """Count a failure. True: it is put down to an outage, and uses no attempt."""
        if isinstance(error, Fail | ReadSerializationError | NotRunError):
            return False
        before, place = self.circuit.state, (record.topic, record.partition, record.offset)
        if call is self.circuit.trial:
            self._failed_trials[place] += 1
        self.circuit.count(call, has_failed=True)
        self.circuit.release(call)
        if self.circuit.state != before:
            seconds = self.circuit.cooldown_ms / 1000
            self.open_until_s = self._clock_s() + seconds
            logger.warning(
                "%s: calls are failing, and the breaker opens for %g s: %r",
                self._name,
                seconds,
                error,
            )
        return before != "closed" and self._failed_trials[place] <= FREE_TRIALS_MAX
