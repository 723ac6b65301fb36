"""The requests of a node to its tier's bucket: bounded, counted, and watched for an outage."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from typing import Final, TypeVar

from logd_wire.errors import LogdError, OffsetNotAvailableError

from logd.runtime.ports import Bucket, Clock

T = TypeVar("T")

_logger = logging.getLogger("logd.tier")

#: How many requests of each kind run at once. No kind waits for another.
_AT_ONCE: Final = {"get": 32, "put": 8, "list": 8, "delete": 2}
KINDS: Final = tuple(_AT_ONCE)
#: A failure counts until a request of its kind succeeds, or for so long if none is tried.
_FAILURE_MS: Final = 120_000
#: A read that takes so long counts as a failure before its timeout.
_HANGS_MS: Final = 10_000
_HANGS: Final = "the bucket does not answer"


class Requests:
    """Implements `Bucket` on top of another one."""

    def __init__(self, bucket: Bucket, clock: Clock) -> None:
        self._bucket = bucket
        self._clock = clock
        self._slots = {kind: asyncio.Semaphore(count) for kind, count in _AT_ONCE.items()}
        self._failures: dict[str, tuple[str, int]] = {}
        #: When each read under way began, oldest first.
        self._reading: dict[object, int] = {}
        #: By kind, and by whether it succeeded.
        self.counts: Counter[tuple[str, bool]] = Counter()
        self.uploaded_bytes = self.downloaded_bytes = 0

    @property
    def failure(self) -> str:
        """Why requests fail at present; empty if they do not."""
        now_ms = self._clock.monotonic_ms()
        for words, at_ms in self._failures.values():
            if now_ms - at_ms < _FAILURE_MS:
                return words
        if now_ms - next(iter(self._reading.values()), now_ms) >= _HANGS_MS:
            return _HANGS
        return ""

    async def put(self, key: str, data: bytes) -> None:
        await self._ask("put", partial(self._bucket.put, key, data))
        self.uploaded_bytes += len(data)

    async def read(self, key: str, start: int, size: int) -> memoryview | None:
        found = await self._ask("get", partial(self._bucket.read, key, start, size))
        self.downloaded_bytes += len(found or b"")
        return found

    async def read_tagged(self, key: str) -> tuple[bytes, str] | None:
        return await self._ask("get", partial(self._bucket.read_tagged, key))

    async def probe(self, key: str) -> None:
        """Read a small object, which need not exist. Raises LogdError, also if that hangs."""
        try:
            async with asyncio.timeout(_HANGS_MS / 1000):
                await self.read_tagged(key)
        except TimeoutError:
            raise OffsetNotAvailableError(
                _HANGS, hint="check AWS_ENDPOINT_URL and the network"
            ) from None

    async def swap(self, key: str, data: bytes, tag: str | None) -> bool:
        return await self._ask("put", partial(self._bucket.swap, key, data, tag))

    async def pages(self, folder: str) -> AsyncIterator[Sequence[tuple[str, int]]]:
        pages = self._bucket.pages(folder)
        page = await self._ask("list", partial(_next_page, pages))
        while page:
            yield page
            # A listing counts once.
            page = await self._ask("list", partial(_next_page, pages), is_counted=False)

    async def check_listings(self, key: str) -> None:
        """Raise LogdError if the folder of an object that exists is listed as empty.

        That is how a page with status 200 reads which is not from an S3 server.
        """

        async def request() -> None:
            if not await _next_page(self._bucket.pages(key.rpartition("/")[0])):
                raise OffsetNotAvailableError(
                    "the bucket lists no objects, although it has some",
                    hint="check any proxy before it",
                )

        await self._ask("list", request)

    async def delete(self, keys: Sequence[str]) -> None:
        await self._ask("delete", partial(self._bucket.delete, keys))

    async def _ask(
        self, kind: str, request: Callable[[], Awaitable[T]], *, is_counted: bool = True
    ) -> T:
        async with self._slots[kind]:
            if kind == "get":
                self._reading[request] = self._clock.monotonic_ms()
            try:
                answer = await request()
            except LogdError as error:
                if kind not in self._failures:
                    _logger.warning("a %s in the tier has failed, trying again: %s", kind, error)
                self._failures[kind] = str(error), self._clock.monotonic_ms()
                self.counts[kind, False] += 1
                raise
            finally:
                self._reading.pop(request, None)
        if self._failures.pop(kind, None):
            _logger.info("a %s in the tier has succeeded again", kind)
        self.counts[kind, True] += is_counted
        return answer


async def _next_page(pages: AsyncIterator[Sequence[T]]) -> Sequence[T]:
    # `anext` with a default may raise SystemError on Python 3.11.
    async for page in pages:
        return page
    return ()
