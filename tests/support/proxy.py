"""A TCP proxy with the faults of a real link: delay, little bandwidth, cuts and silent drops."""

from __future__ import annotations

import asyncio
import threading
from collections import Counter
from collections.abc import Callable
from contextlib import suppress

#: Between two looks at `held`.
_LOOK_S = 0.01
#: A connection has a limited link for so long before the next one has its turn.
_TURN_S = 0.01
#: A proxy that runs late makes up for at most this much time.
_CATCH_UP_S = 0.1
_PIECE_BYTES = 1 << 16
#: Bounds what a delayed connection holds, so that a receiver that does not read stops its sender.
_DELAYED_PIECES = 1024

#: Pieces, each with the time of its arrival. An empty one is the end.
_UnderWay = asyncio.Queue[tuple[float, bytes]]


class Proxy:
    """A link from a loopback port to `target_port`. Its attributes may change at any time.

    The directions are "up" (to the target) and "down". `rates` has the bytes a second of each,
    which all connections share; None is no limit. `break_when(direction, total)` is asked for every
    piece of data, with the bytes seen in that direction on this connection; True cuts the
    connection before the piece is passed on. While `held` is set nothing is passed on, and nobody
    is told: as with a target that is frozen.
    """

    def __init__(
        self,
        target_port: int,
        break_when: Callable[[str, int], bool] = lambda _direction, _total: False,
        *,
        round_trip_s: float = 0.0,
        up: float | None = None,
        down: float | None = None,
    ) -> None:
        self._target_port = target_port
        self._break_when = break_when
        self.round_trip_s = round_trip_s
        self.rates = {"up": up, "down": down}
        self.held = threading.Event()
        #: Connections that were accepted, and that `break_when` has cut.
        self.connections = self.broken = 0
        #: Bytes delivered in each direction.
        self.carried: Counter[str] = Counter()
        self.port = 0
        self._forgotten = 0
        #: The loop does not keep a task alive whose sockets it no longer reads.
        self._serving: dict[int, object] = {}
        self._free_at = {"up": 0.0, "down": 0.0}
        self._loop = asyncio.new_event_loop()
        self._ready = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def forget(self) -> None:
        """Drop all that the present connections carry, even their ends, as a balancer or a NAT
        does after an idle time. New connections work."""
        self._forgotten = self.connections

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def __enter__(self) -> Proxy:
        self._thread.start()
        assert self._ready.wait(10)
        return self

    def __exit__(self, *_: object) -> None:
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(10)

    def _run(self) -> None:
        asyncio.set_event_loop(self._loop)
        server = self._loop.run_until_complete(
            asyncio.start_server(self._serve, "127.0.0.1", 0, limit=1 << 20)
        )
        self.port = server.sockets[0].getsockname()[1]
        self._ready.set()
        self._loop.run_forever()
        server.close()
        while tasks := asyncio.all_tasks(self._loop):
            for task in tasks:
                task.cancel()
            self._loop.run_until_complete(asyncio.wait(tasks))
        self._loop.run_until_complete(self._loop.shutdown_asyncgens())
        self._loop.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        number, writers = self.connections, [writer]
        self._serving[number] = asyncio.current_task()
        # A cancelled handler would be logged as an error.
        with suppress(OSError, asyncio.CancelledError):
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self._target_port)
            writers.append(far_writer)
            ways = [
                asyncio.create_task(self._carry(number, "up", reader, far_writer)),
                asyncio.create_task(self._carry(number, "down", far_reader, writer)),
            ]
            await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
            if number <= self._forgotten:
                await asyncio.wait(ways)
            for way in ways:
                way.cancel()
        for each in writers:
            each.transport.abort()
        del self._serving[number]

    async def _carry(
        self, number: int, way: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        under_way = _UnderWay(_DELAYED_PIECES)
        taking = asyncio.create_task(self._take(way, reader, under_way))
        try:
            while True:
                arrival, data = await under_way.get()
                await self._sleep_until(arrival)
                if not data:
                    return
                if number > self._forgotten:
                    writer.write(data)
                    self.carried[way] += len(data)
                    await writer.drain()
                under_way.task_done()
        except OSError:
            return
        finally:
            taking.cancel()

    async def _take(self, way: str, reader: asyncio.StreamReader, under_way: _UnderWay) -> None:
        total, now = 0, self._loop.time
        with suppress(OSError):
            while data := await reader.read(self._piece_bytes(way)):
                total += len(data)
                while self.held.is_set():
                    await asyncio.sleep(_LOOK_S)
                if self._break_when(way, total):
                    self.broken += 1
                    break
                if rate := self.rates[way]:
                    begins = max(self._free_at[way], now() - _CATCH_UP_S)
                    self._free_at[way] = begins + len(data) / rate
                    await self._sleep_until(self._free_at[way])
                await under_way.put((now() + self.round_trip_s / 2, data))
                if not self.round_trip_s:
                    await under_way.join()
        await under_way.put((now() + self.round_trip_s / 2, b""))

    def _piece_bytes(self, way: str) -> int:
        rate = self.rates[way]
        return max(1, int(rate * _TURN_S)) if rate else _PIECE_BYTES

    async def _sleep_until(self, when: float) -> None:
        if (left_s := when - self._loop.time()) > 0:
            await asyncio.sleep(left_s)
