"""Sends clients away from a node that is out of service with a hung or completely full disk.

Such a node cannot store metadata, so it never learns who has taken over. Its connections stay
alive, and its clients would wait until the disk returns.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import Any, Final, TypeVar

from logd_wire.errors import ErrorCode, error_for

from logd.model.ids import NodeId

T = TypeVar("T")

_HINT: Final = "use another node"


class Stall:
    """Whether this node is stalled, and the calls that end when it becomes so."""

    def __init__(self, node_id: NodeId) -> None:
        self.is_on = False
        self.reason = f"node {node_id} is out of service: its disk hangs or is full"
        self._calls: dict[asyncio.Task[Any], None] = {}

    def update(self, *, is_on: bool) -> None:
        self.is_on = is_on
        while is_on and self._calls:
            self._calls.popitem()[0].cancel()

    def check(self) -> None:
        """Refuse a new call with the code after which clients of every release try elsewhere."""
        if self.is_on:
            raise error_for(ErrorCode.SHUTTING_DOWN, self.reason, hint=_HINT)

    async def interrupting(self, call: Awaitable[T], code: ErrorCode) -> T:
        """Await a call. A stall cancels it, and raises an error with this code."""
        task = asyncio.current_task()
        assert task is not None
        self._calls[task] = None
        try:
            return await call
        except asyncio.CancelledError:
            if task in self._calls or task.uncancel():
                raise
            raise error_for(code, self.reason, hint=_HINT) from None
        finally:
            self._calls.pop(task, None)
