"""Sends the windows that one group has on this node to the group's coordinator.

One call is under way, and what changes meanwhile shares the next. A window is sent whole, so a call
without an answer is simply made again with the newest state.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Protocol

from logd_wire.backoff import doubled
from logd_wire.errors import LogdError, NetworkError

from logd.model.share_settings import ShareConfig, share_config
from logd.model.share_windows import WindowAnswer, WindowChange
from logd.runtime.peers import WINDOW_CHANGES_MAX, KeepWindows, WindowsKept
from logd.runtime.shares.context import ShareContext

_TIMEOUT_MS: Final = 3_000
#: A call takes no further window once it has so many runs.
_RUNS_MAX: Final = 20_000
_PAUSE_MS_MIN: Final = 10
_PAUSE_MS_MAX: Final = 320
#: A failover is over sooner.
_WARN_AFTER_MS: Final = 15_000


class KeptWindow(Protocol):
    """The driver of a window."""

    def change(self) -> WindowChange | None:
        """What is to be sent now; None: nothing."""
        ...

    def answered(self, change: WindowChange, answer: WindowAnswer, /) -> None: ...


class WindowKeeper:
    """One share group on this node: its settings, and its line to the coordinator."""

    def __init__(self, group_id: str, context: ShareContext) -> None:
        self.group_id = group_id
        self._context = context
        #: An ordered set.
        self._due: dict[KeptWindow, None] = {}
        self._is_running = False
        #: The number of the call whose changes are collected, or were last.
        self.call_number = 0
        #: The members that hold a renewed lock on any node, as of the last answer.
        self.renewing: frozenset[str] = frozenset()
        #: When each member was last known to hold one, the oldest first.
        self._renewed_ms: dict[str, int] = {}
        self._stored: object = self
        self._config: ShareConfig

    @property
    def config(self) -> ShareConfig:
        host = self._context.host
        if (stored := host.image.group_configs.get(self.group_id)) is not self._stored:
            self._stored = stored
            self._config = share_config(host.image.group_config(self.group_id), host.config.shares)
        return self._config

    def note_renewing(self, member_ids: Iterable[str]) -> None:
        now_ms, known = self._context.ports.clock.monotonic_ms(), self._renewed_ms
        for member_id in member_ids:
            known.pop(member_id, None)
            known[member_id] = now_ms
        while known and known[oldest := next(iter(known))] < now_ms - self.config.lock_ms:
            del known[oldest]

    def has_renewed(self, member_id: str, since_ms: int) -> bool:
        return member_id in self._renewed_ms and self._renewed_ms[member_id] >= since_ms

    def send(self, window: KeptWindow) -> None:
        """Ask for its `change` soon, and again until that is `answered`."""
        self._due[window] = None
        if not self._is_running:
            self._is_running = True
            self._context.start(self._run(), "share windows")

    async def _run(self) -> None:
        clock = self._context.ports.clock
        pause_ms, failing_ms = _PAUSE_MS_MIN, 0
        while taken := self._take():
            begun_ms = clock.monotonic_ms()
            try:
                kept = await self._call(tuple(taken.values()))
            except LogdError as error:
                self._due = dict.fromkeys(taken) | self._due
                await clock.sleep_ms(pause_ms)
                pause_ms = doubled(pause_ms, _PAUSE_MS_MIN, _PAUSE_MS_MAX)
                failing_ms += clock.monotonic_ms() - begun_ms
                if failing_ms >= _WARN_AFTER_MS:
                    self._context.warn(self.group_id, "store", f"cannot store its state: {error}")
                continue
            pause_ms, failing_ms = _PAUSE_MS_MIN, 0
            self.renewing = frozenset(kept.renewing)
            self.note_renewing(kept.renewing)
            for (window, change), answer in zip(taken.items(), kept.answers, strict=True):
                window.answered(change, answer)
        self._is_running = False

    def _take(self) -> dict[KeptWindow, WindowChange]:
        taken: dict[KeptWindow, WindowChange] = {}
        runs = 0
        self.call_number += 1
        while self._due and len(taken) < WINDOW_CHANGES_MAX and runs < _RUNS_MAX:
            del self._due[window := next(iter(self._due))]
            if (change := window.change()) is not None:
                taken[window] = change
                runs += len(change.runs)
        return taken

    async def _call(self, changes: tuple[WindowChange, ...]) -> WindowsKept:
        host = self._context.host
        node_id = (await host.groups.find(self.group_id)).leader_id
        if node_id == host.config.node.id:
            return await host.groups.keep_windows(self.group_id, changes)
        kept = await host.ask(node_id, KeepWindows(self.group_id, changes), timeout_ms=_TIMEOUT_MS)
        if len(kept.answers) != len(changes):
            raise NetworkError(f"the answer of node {node_id} does not fit the call")
        return kept
