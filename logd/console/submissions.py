"""A form acts once, however often a double click or a reload sends it."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from logd_wire.errors import LogdError
from starlette.responses import Response

from logd.console.problems import Problem, problem_of

_KEPT_MAX: Final = 1_024


class Done(NamedTuple):
    """Where a change has led, and what that page says of it: a message and a command."""

    location: str
    flash: tuple[str, str] | None


@dataclass(slots=True)
class _Submission:
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    done: Done | None = None
    error: Problem | None = None


class Submissions:
    """The latest forms that a console has received."""

    def __init__(self) -> None:
        self._all: dict[Hashable, _Submission] = {}

    async def once(
        self, key: Hashable, act: Callable[[], Awaitable[Done | Response]]
    ) -> Done | Response:
        """The result of `act`, which is not called again once it has made its change.

        A form that has failed can be sent again, but only after its error was there to be seen.
        """
        found = self._all[key] = self._all.pop(key, _Submission())
        if len(self._all) > _KEPT_MAX:
            del self._all[next(iter(self._all))]
        overlaps = found.lock.locked()
        async with found.lock:
            if found.done:
                return found.done
            if overlaps and found.error:
                raise found.error
            found.error = None
            try:
                result = await act()
            except (LogdError, Problem) as error:
                # A copy, because the traceback holds the whole form.
                seen = problem_of(error)
                found.error = Problem(seen.status, seen.message, hint=seen.hint, title=seen.title)
                raise
            found.done = result if isinstance(result, Done) else None
            return result
