"""A bucket in memory, for the tier of a simulated cluster."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence

from logd_wire.errors import OffsetNotAvailableError


class MemoryBucket:
    """Implements `Bucket`. `objects` has the content by key; a test may change it.

    Each request takes `latency_s`. While `is_away`, it then fails.
    """

    def __init__(self) -> None:
        self.objects: dict[str, bytes] = {}
        self.latency_s = 0.02
        self.is_away = False
        self.page_size = 1_000
        #: The kind and the key of each request, in order.
        self.requests: list[tuple[str, str]] = []

    async def _travel(self, kind: str, key: str) -> None:
        self.requests.append((kind, key))
        await asyncio.sleep(self.latency_s)
        if self.is_away:
            raise OffsetNotAvailableError("the bucket cannot be reached")

    async def put(self, key: str, data: bytes) -> None:
        await self._travel("put", key)
        self.objects[key] = data

    async def read(self, key: str, start: int, size: int) -> memoryview | None:
        await self._travel("get", key)
        return memoryview(self.objects[key])[start : start + size] if key in self.objects else None

    async def read_tagged(self, key: str) -> tuple[bytes, str] | None:
        await self._travel("get", key)
        return (self.objects[key], self.objects[key].hex()) if key in self.objects else None

    async def swap(self, key: str, data: bytes, tag: str | None) -> bool:
        await self._travel("put", key)
        if tag != (self.objects[key].hex() if key in self.objects else None):
            return False
        self.objects[key] = data
        return True

    async def pages(self, folder: str) -> AsyncIterator[Sequence[tuple[str, int]]]:
        after, inside = "", f"{folder}/" if folder else ""
        while True:
            await self._travel("list", folder)
            found = sorted(key for key in self.objects if key.startswith(inside) and key > after)
            if page := [(key, len(self.objects[key])) for key in found[: self.page_size]]:
                yield page
            if len(found) <= self.page_size:
                return
            after = page[-1][0]

    async def delete(self, keys: Sequence[str]) -> None:
        await self._travel("delete", keys[0])
        for key in keys:
            self.objects.pop(key, None)
