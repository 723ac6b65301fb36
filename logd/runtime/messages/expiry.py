"""Decides when a queue is unused, for `x-expires` and auto-delete.

The node that has the queue checks it shortly after each turn, and again at the time when it would
end. An idle queue thus costs one alarm at most. A queue counts as used while it has a consumer or
cannot commit, and it stays until its dead letters, children and reports are moved. Before it ends,
it dead-letters the messages that are past their TTL.

The delay queue of an exchange ends once it has been empty for a while without that exchange.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from logd.runtime.messages.alarms import Alarms
from logd.runtime.queues.dispatcher import Dispatcher

#: Messages that were routed before their exchange was deleted have arrived by then.
_ORPHAN_MS: Final = 60_000


class QueueExpiry:
    """The `QueueListener` that has an unused queue deleted.

    It repeats `on_unused` until the queue is gone, and calls `forget` when the queue is closed.
    While `is_suspended`, the queue does not expire, and afterwards its period starts again.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        alarms: Alarms,
        *,
        is_suspended: Callable[[], bool],
        on_unused: Callable[[], None],
        forget: Callable[[QueueExpiry], object],
        is_orphan: Callable[[], bool] | None = None,
    ) -> None:
        self._is_orphan = is_orphan
        self._orphan_end_ms: int | None = None
        self._dispatcher = dispatcher
        self._state = dispatcher.queue.state
        self._alarms = alarms
        self._is_suspended = is_suspended
        self._on_unused = on_unused
        self._forget = forget
        self._was_kept = False
        #: Where the search for messages past their TTL goes on, once the queue's end has come.
        self._search_offset = 0
        self._expires_ms = dispatcher.config.expires_ms
        dispatcher.queue.sessions.used_ms = dispatcher.clock.monotonic_ms()

    def check_soon(self) -> None:
        """Check in a moment whether auto-delete or expiry ends the queue."""
        config = self._dispatcher.config
        if config.expires_ms != self._expires_ms:
            # A new period starts at the change: without one, nothing watches the queue's use.
            self._expires_ms = config.expires_ms
            self._dispatcher.queue.sessions.used_ms = self._dispatcher.clock.monotonic_ms()
        is_orphan = self._is_orphan is not None and self._is_orphan()
        if not is_orphan:
            self._orphan_end_ms = None
        may_end = is_orphan or config.expires_ms >= 0 or config.auto_delete
        if may_end and not self._dispatcher.closed:
            self._alarms.set(self._check)

    before_turn = check_soon

    def on_owed(self) -> None:
        pass

    def on_closed(self) -> None:
        self._alarms.cancel(self._check)
        self._forget(self)

    def _check(self, now_ms: int) -> None:
        config, sessions = self._dispatcher.queue.config, self._dispatcher.queue.sessions
        # A queue that cannot commit may have consumers that wait, or another leader.
        is_blocked = self._dispatcher.write_error() is not None
        is_in_use = is_blocked or self._state.frozen or bool(sessions.consumers)
        is_kept = is_in_use or self._is_suspended()
        if is_kept or self._was_kept:
            sessions.used_ms, self._search_offset = now_ms, 0
        self._was_kept = is_kept
        if is_blocked:
            self.check_soon()
        elif self._is_orphan is not None:
            if is_kept or self._state.alive or not self._is_orphan():
                self._orphan_end_ms = None
            else:
                self._orphan_end_ms = self._orphan_end_ms or now_ms + _ORPHAN_MS
                self._end_at(self._orphan_end_ms, now_ms)
        elif not (is_in_use or self._state.pending_dead_letters or self._state.forwards):
            # What it owes is moved first. The turn that ends a move causes another check.
            if config.auto_delete and sessions.had_consumer:
                self._end_at(sessions.complete_ms, now_ms)
            elif config.expires_ms >= 0 and not is_kept:
                expiry_ms = sessions.used_ms + config.expires_ms
                self._end_at(max(sessions.complete_ms, expiry_ms), now_ms)

    def _end_at(self, end_ms: int, now_ms: int) -> None:
        self._alarms.set(self._check, end_ms)
        if now_ms < end_ms:
            self._search_offset = 0
        elif not self._dead_letter_expired():
            self._on_unused()

    def _dead_letter_expired(self) -> bool:
        """Take one step of the search. Returns whether the queue has to stay for another."""
        dispatcher = self._dispatcher
        if dispatcher.queue.config.dead_letter_exchange is None:
            return False
        offset = dispatcher.queue.expire_from(self._search_offset, dispatcher.clock.wall_ms())
        self._search_offset = offset or 0
        if offset is not None:
            dispatcher.wake()
        return offset is not None
