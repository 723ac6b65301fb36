"""Answers that last: server-sent events and downloads, bounded in number and time."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncGenerator, Callable, Iterator, Mapping
from contextlib import aclosing, contextmanager
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote

from logd_wire.errors import LogdError
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from logd.console.problems import Problem

#: A reader that takes nothing for so long is given up.
STALL_S: Final = 30.0
LIFETIME_S: Final = 3_600.0
_CHECK_S: Final = 0.5
_KEEP_ALIVE_S: Final = 15.0
EVENTS: Final = "text/event-stream"
POLL_HEADER: Final = "logd-poll"


@dataclass(frozen=True, slots=True)
class Update:
    """A change to the element of a page whose id is `target`.

    A section's `op` is prepend or replace. A browser that connects again sends the last `cursor` as
    the header Last-Event-ID. The console's own ops are page, problem, reload and end. The op again
    ends the answer to a poll, and has the next one follow after `wait_s`.
    """

    op: str
    target: str = ""
    html: str = ""
    cursor: str = ""
    wait_s: float = 0

    def encode(self) -> bytes:
        """The event. JSON has no line breaks, so no text can begin another."""
        fields = {"op": self.op, "target": self.target, "html": self.html}
        data = json.dumps({**fields, "wait_s": self.wait_s} if self.wait_s else fields)
        name = f"id: {self.cursor}\n" if self.cursor and self.cursor.isprintable() else ""
        return f"{name}data: {data}\n\n".encode()


class Slots:
    """The count of one kind of work that is running, and its limit."""

    def __init__(self, limit: int, what: str) -> None:
        self.limit = limit
        self.taken = 0
        self._what = what

    @contextmanager
    def take(self) -> Iterator[None]:
        """Count one while inside. Raises Problem if there are too many."""
        if self.taken >= self.limit:
            raise Problem(429, f"{self.limit} {self._what} are running.", hint="Try again soon.")
        self.taken += 1
        try:
            yield
        finally:
            self.taken -= 1


def attachment(filename: str) -> dict[str, str]:
    """The header that has a browser save an answer."""
    plain = quote(filename, safe="", errors="replace")
    return {"content-disposition": f"attachment; filename=\"{plain}\"; filename*=UTF-8''{plain}"}


class Stream(Response):
    """An answer whose next chunk is made only when the last one was taken.

    It ends with its reader, or when `wanted()` is false. A download that did not reach its end is
    left unfinished, so that no reader takes it for whole.
    """

    def __init__(
        self,
        chunks: AsyncGenerator[bytes, None],
        media_type: str,
        *,
        slots: Slots,
        wanted: Callable[[], bool],
        headers: Mapping[str, str],
    ) -> None:
        self.status_code = 200
        self.media_type = media_type
        self.init_headers({**headers, "x-accel-buffering": "no"})
        self._chunks = chunks
        self._slots = slots
        self._wanted = wanted

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Raises Problem before it sends anything, if no slot is free."""
        with self._slots.take():
            await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
            try:
                async with aclosing(self._chunks):
                    whole = scope["method"] == "HEAD" or await self._run(receive, send)
                if whole or self.media_type == EVENTS:
                    await _send(send, b"", more=False)
            except (OSError, LogdError, Problem):
                return

    async def _run(self, receive: Receive, send: Send) -> bool:
        pump = asyncio.create_task(self._pump(send))
        tasks = [pump, asyncio.create_task(_until_gone(receive))]
        began_s = spoke_s = time.monotonic()
        try:
            while self._wanted() and time.monotonic() - began_s < LIFETIME_S:
                done, _ = await asyncio.wait(tasks, timeout=_CHECK_S, return_when="FIRST_COMPLETED")
                if done:
                    return pump in done and pump.result()
                if self.media_type == EVENTS and time.monotonic() - spoke_s > _KEEP_ALIVE_S:
                    spoke_s = time.monotonic()
                    await _send(send, b":\n\n")
            return False
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _pump(self, send: Send) -> bool:
        async for chunk in self._chunks:
            if not self._wanted():
                return False
            await _send(send, chunk)
            # Neither side need have waited, and other requests share the loop.
            await asyncio.sleep(0)
        return True


async def _send(send: Send, chunk: bytes, *, more: bool = True) -> None:
    async with asyncio.timeout(STALL_S):
        await send({"type": "http.response.body", "body": chunk, "more_body": more})


async def _until_gone(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
