"""What lets `logd_client.aio` run on its caller's loop, without an I/O thread or a real clock."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextvars import Context, copy_context
from typing import Any, TypeVar

from logd_client import _fork
from logd_client._runtime import E, Environment, Lifecycle
from logd_wire.errors import ConfigError

from logd.testing.clock import SimClock
from logd.testing.loop import ROUTINE, VirtualLoop
from logd.testing.network import SimTransport
from logd.testing.rng import SimRng

T = TypeVar("T")


class LifecycleOnLoop(Lifecycle[E]):
    """The engine runs on the loop of its first use. Its cluster closes it, not the process."""

    def _start(self) -> E:
        self._loop = asyncio.get_running_loop()
        self.engine = self._make(self.call_soon)
        self.owner = self.generation = _fork.current.number
        return self.engine

    def run(self, coroutine: Coroutine[Any, Any, T], what: str, timeout: float | None = None) -> T:
        if not isinstance(self._loop, VirtualLoop):
            coroutine.close()
            raise ConfigError(
                f"{what} would block the loop that the cluster runs on",
                hint="run the test with logd.testing.run, or use logd_client.aio",
            )
        try:
            self._loop.check_thread()
        except RuntimeError:
            coroutine.close()
            raise
        call = asyncio.wait_for(coroutine, timeout)
        return self._context(call).run(self._loop.block_on, call)

    def submit(self, coroutine: Coroutine[Any, Any, T]) -> Future[T]:
        return self._context(coroutine).run(asyncio.run_coroutine_threadsafe, coroutine, self._loop)

    def call_soon(self, callback: Callable[[], None]) -> None:
        self._loop.call_soon(callback, context=self._context(True))

    def _context(self, routine: object) -> Context:
        """Only an App may be suspended: a consumer's clock has to go on."""
        context = copy_context()
        if self.what == "app":
            context.run(ROUTINE.set, routine)
        return context

    def dropped(self) -> None:
        """Do nothing: the garbage collector must have no effect on a run."""


def environment_of(transport: SimTransport, clock: SimClock, rng: SimRng) -> Environment:
    """The environment of one client on the running loop."""
    return Environment(
        transport=lambda **_security: transport,
        variables={},
        clock=clock,
        rng=lambda: rng,
        life=LifecycleOnLoop,
        monotonic_s=asyncio.get_running_loop().time,
        slice_clock_ms=clock.monotonic_ms,
        offload=_in_place,
        has_threads=False,
        worker_name=lambda: "memory",
    )


async def _in_place(work: Callable[..., object], *arguments: object) -> object:
    return work(*arguments)
