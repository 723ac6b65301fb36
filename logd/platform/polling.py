"""Pollers that announce a socket's input once, so that a socket which waits costs nothing."""

from __future__ import annotations

import asyncio
import select
import sys
from collections.abc import Callable
from typing import Final, Protocol

#: The events of a socket that has new bytes, and nothing else to report.
ONLY_INPUT: Final[int] = getattr(select, "EPOLLIN", 1)


class Poller(Protocol):
    """A set of sockets that the running loop watches."""

    def register(self, fileno: int, /) -> None: ...

    def unregister(self, fileno: int, /) -> None: ...

    def poll(self, timeout_s: float, /) -> list[tuple[int, int]]:
        """Return the sockets with news since the last call, and their events. Pass 0."""
        ...

    def pause(self, is_paused: bool, /) -> bool:
        """Let no input wake the loop, or let it again. Returns whether the poller is paused."""
        ...

    def close(self) -> None:
        """Call it after the last `unregister`."""
        ...


class LoopPoller:
    """A poller made of the event loop's own readers, for systems without epoll.

    The loop reports a socket for as long as it is readable. So a reported socket leaves the loop,
    and returns once `is_unread` denies that it holds input. That is asked after each `poll`.
    The end of a stream needs no event of its own, because it keeps its socket readable.
    """

    def __init__(self, on_events: Callable[[], None], is_unread: Callable[[int], bool]) -> None:
        self._on_events = on_events
        self._is_unread = is_unread
        self._loop = asyncio.get_running_loop()
        self._news: dict[int, int] = {}
        self._reported: dict[int, int] = {}

    def register(self, fileno: int) -> None:
        self._loop.add_reader(fileno, self._on_readable, fileno)

    def unregister(self, fileno: int) -> None:
        self._loop.remove_reader(fileno)
        self._news.pop(fileno, None)
        self._reported.pop(fileno, None)

    def poll(self, _timeout_s: float) -> list[tuple[int, int]]:
        news, self._news = self._news, {}
        self._reported |= news
        if self._reported:
            self._loop.call_soon(self._watch_emptied)
        return list(news.items())

    def pause(self, _is_paused: bool) -> bool:
        """It cannot, because only the loop finds its news."""
        return False

    def close(self) -> None:
        """It holds no descriptor."""

    def _on_readable(self, fileno: int) -> None:
        self._loop.remove_reader(fileno)
        if not self._news:
            # The other sockets of this iteration join in meanwhile.
            self._loop.call_soon(self._on_events)
        self._news[fileno] = ONLY_INPUT

    def _watch_emptied(self) -> None:
        for fileno in [each for each in self._reported if not self._is_unread(each)]:
            del self._reported[fileno]
            self.register(fileno)


#: Takes what to call when `poll` has news, and what tells whether announced input is still unread.
new_poller: Callable[[Callable[[], None], Callable[[int], bool]], Poller] = LoopPoller

if sys.platform == "linux" and hasattr(select, "epoll"):
    _EVENTS: Final = select.EPOLLIN | select.EPOLLRDHUP | select.EPOLLET

    class EdgePoller:
        """An edge-triggered epoll, whose own descriptor the loop watches."""

        def __init__(self, on_events: Callable[[], None], _: Callable[[int], bool]) -> None:
            self._epoll, self._loop = select.epoll(), asyncio.get_running_loop()
            self.poll, self.unregister = self._epoll.poll, self._epoll.unregister
            self._on_events = on_events
            self.pause(False)

        def pause(self, is_paused: bool) -> bool:
            if is_paused:
                self._loop.remove_reader(self._epoll.fileno())
            else:
                self._loop.add_reader(self._epoll.fileno(), self._on_events)
            return is_paused

        def register(self, fileno: int) -> None:
            self._epoll.register(fileno, _EVENTS)

        def close(self) -> None:
            self._loop.remove_reader(self._epoll.fileno())
            self._epoll.close()

    new_poller = EdgePoller
