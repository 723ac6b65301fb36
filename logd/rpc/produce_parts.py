"""Batches that arrive in parts, because gRPC tells the size of a message only when it has it all.

    size -> checks -> room among the arrivals -> parts -> the produce budget

Nothing of a batch is read before there is room for all of it, and nothing of a refused one is kept.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Final

from logd_proto.v1 import log_pb2
from logd_wire.errors import InvalidRequestError, OverloadedError
from logd_wire.limits import PART_BYTES

from logd.node.listeners.tcp_listener import CONTENDED_TIMEOUT_MS
from logd.node.services.produce_writer import Batch, ProduceWriter
from logd.rpc.api import ServerStream
from logd.runtime.budget import ByteBudget

#: For one part, while other batches wait for the room.
PART_TIMEOUT_MS: Final = 2 * CONTENDED_TIMEOUT_MS


class PartsReader:
    """Receives the large batches of one stream. All streams share `arrivals`."""

    def __init__(self, stream: ServerStream, writer: ProduceWriter, arrivals: ByteBudget) -> None:
        self._stream = stream
        self._writer = writer
        self._arrivals = arrivals

    async def receive(self, batch: Batch, size: int) -> None:
        """Hand the batch to the writer, who answers it. Raises LogdError if its parts fail."""
        if not self._writer.expects(batch, size):
            async for _ in self._parts(size, holds_room=False):
                pass
            return
        await self._writer.throttle.wait(size)
        await self._arrivals.acquire(size)
        try:
            try:
                batch.records = records = bytearray()
                async for part in self._parts(size, holds_room=True):
                    records += part
            except Exception as error:
                self._writer.refuse(batch, error)
                raise
            del records
            await self._writer.write([batch])
        finally:
            self._arrivals.release(size)

    async def _parts(self, missing: int, *, holds_room: bool) -> AsyncIterator[bytes]:
        while missing > 0:
            request = await (self._read_in_time() if holds_room else self._stream.read())
            part = b""
            if isinstance(request, log_pb2.ProduceRequest) and not request.batches:
                part = request.part
            if not min(PART_BYTES, missing) <= len(part) <= missing:
                raise InvalidRequestError(
                    f"a batch lacks {missing} bytes, and its next part has {len(part)}",
                    hint=f"send all parts at once, each of {PART_BYTES} bytes but the last",
                )
            missing -= len(part)
            yield part

    async def _read_in_time(self) -> object:
        reading = asyncio.ensure_future(self._stream.read())
        try:
            while not (await asyncio.wait([reading], timeout=PART_TIMEOUT_MS / 1000))[0]:
                if self._arrivals.has_waiters:
                    raise OverloadedError(
                        "the client does not complete its batch, and others wait for its memory",
                        hint="send it again",
                    )
            return reading.result()
        finally:
            reading.cancel()
