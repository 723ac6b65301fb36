"""Joins and syncs of classic members that wait for the rest of their group."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import Iterable, Iterator

from logd.groups.classic.requests import MemberReply


class WaitingMembers:
    """A future for each ticket. An answer is dropped if its caller has left."""

    def __init__(self) -> None:
        self._tickets = itertools.count()
        self._waiting: dict[int, asyncio.Future[MemberReply | None]] = {}

    @contextlib.contextmanager
    def ticket(self) -> Iterator[tuple[int, asyncio.Future[MemberReply | None]]]:
        ticket = next(self._tickets)
        self._waiting[ticket] = asyncio.get_running_loop().create_future()
        try:
            yield ticket, self._waiting[ticket]
        finally:
            del self._waiting[ticket]

    def answer(self, answers: Iterable[tuple[int, MemberReply | None]]) -> None:
        for ticket, answer in answers:
            future = self._waiting.get(ticket)
            if future is not None and not future.done():
                future.set_result(answer)

    def release_all(self) -> None:
        """The machine is gone: every future ends with None."""
        self.answer((ticket, None) for ticket in self._waiting)
