"""A network in which the calls of transactions go astray: lost, late, or twice.

A late call travels on a connection of its own, so it arrives when its sender has given it up, has
gone on to other transactions, or is dead.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator
from functools import partial

from google.protobuf.message import Message
from logd_client._transport import methods
from logd_proto.v1 import log_pb2
from logd_wire.errors import LogdError, NetworkError

from logd.rpc.peers.codec import PEER_SERVICE
from logd.testing.network import SimChannel, SimConnection, SimNetwork, SimTransport
from tests.sim.coverage import Sometimes

#: The fault that each call is subject to.
KINDS = {
    methods.INIT_TRANSACTIONS: "late_ends",
    methods.END_TRANSACTION: "late_ends",
    methods.COMMIT_OFFSETS: "late_offsets",
    methods.PRODUCE: "late_batches",
    f"/{PEER_SERVICE}/WriteMarkers": "late_markers",
    f"/{PEER_SERVICE}/AddToTransaction": "late_additions",
}
STRAY_FAULTS = tuple(dict.fromkeys(KINDS.values()))
STRAY = "stray"


class StrayNetwork(SimNetwork):
    """`chances` has the faults that are in force, and `late_s` the delays to draw a mean from."""

    def __init__(self, *arguments, sometimes: Sometimes, late_s: tuple[float, ...], **options):
        super().__init__(*arguments, **options)
        self.chances: dict[str, float] = {}
        #: Clients that were killed. Nothing that they say on their way out arrives.
        self.dead: set[str] = set()
        self.interceptor = self._copy_batches
        self._sometimes = sometimes
        self._late_s = late_s
        self._healed = asyncio.Event()
        self._released: asyncio.Event | None = None
        self._held_kind: str | None = None
        self._under_way: dict[asyncio.Task[None], None] = {}

    def transport(self, name: str) -> SimTransport:
        return _Transport(self, name)

    def heal(self) -> None:
        """What is held up arrives now."""
        self.chances = {}
        self._healed.set()

    @contextlib.contextmanager
    def holding(self, *, all_of: str | None = None) -> Iterator[None]:
        """Requests that go astray meanwhile arrive at the end, and so do `all_of` one kind."""
        released = self._released = asyncio.Event()
        self._held_kind = all_of
        try:
            yield
        finally:
            self._released = self._held_kind = None
            released.set()

    async def drained(self) -> None:
        await asyncio.gather(*self._under_way)

    async def call(self, kind: str, send: Callable[[], Awaitable], again: Callable[[], Awaitable]):
        """The answer of `send`, or NetworkError. `again` delivers the same request by itself."""
        rng = self._rng
        is_held = kind == self._held_kind
        if not is_held and not rng.chance(self.chances.get(kind, 0.0)):
            return await send()
        is_late = is_held or self._released is not None or rng.chance(0.5)
        fate = "request late" if is_late else rng.choice(("answer lost", "answer late"))
        self._sometimes(fate)
        self.trace(f"{kind}: {fate}")
        if fate == "request late":
            self._later(again)
            raise NetworkError("the request is held up")
        answer = await send()
        await asyncio.sleep(rng.exponential(rng.choice((0.02, 0.3)), 2.0))
        if fate == "answer lost":
            raise NetworkError("the answer is lost")
        return answer

    def _later(self, deliver: Callable[[], Awaitable]) -> None:
        mean_s = self._rng.choice(self._late_s)
        delay_s = self._rng.uniform(0, 2 * mean_s) if mean_s < 60 else mean_s
        released = self._released

        async def wait_and_deliver() -> None:
            try:
                await (
                    released.wait() if released else asyncio.wait_for(self._healed.wait(), delay_s)
                )
            except TimeoutError:
                if delay_s >= 60:
                    self._sometimes("request 60 s late")
            self.trace("a late request arrives")
            with contextlib.suppress(LogdError):
                await deliver()

        task = self.loop.create_task(wait_and_deliver(), name=STRAY, context=self.context.copy())
        self._under_way[task] = None
        task.add_done_callback(self._under_way.pop)

    def _copy_batches(
        self, connection: SimConnection, method: str, to_server: bool, data: bytes
    ) -> bool:
        is_batch = method == methods.PRODUCE and to_server and connection.client != STRAY
        if not is_batch or not self._rng.chance(self.chances.get(KINDS[method], 0.0)):
            return False
        self._sometimes("batch late")
        self._later(partial(self._produce, connection.address, data))
        return self._rng.chance(0.5)

    async def _produce(self, address: str, data: bytes) -> None:
        async with contextlib.aclosing(_Alone(self, STRAY, address)) as channel:
            stream = channel.stream(methods.PRODUCE)
            await stream.write(log_pb2.ProduceRequest.FromString(data))
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(stream.read(), 2.0)


class _Alone(SimChannel):
    aclose = SimChannel.close


class _Transport(SimTransport):
    def connect(self, address: str, client_id: str = "") -> SimChannel:
        return _Channel(self._network, self._name, address)


class _Channel(SimChannel):
    def _connect(self) -> SimConnection:
        if self._client in self._network.dead:
            raise NetworkError("the client is dead")
        return super()._connect()

    async def unary(self, method: str, request: Message, *, timeout_ms: float) -> Message:
        send = partial(super().unary, method, request, timeout_ms=timeout_ms)
        if method not in KINDS or self._client in self._network.dead:
            return await send()

        async def again() -> None:
            async with contextlib.aclosing(_Alone(self._network, STRAY, self.address)) as channel:
                await channel.unary(method, request, timeout_ms=3_000)

        return await self._network.call(KINDS[method], send, again)
