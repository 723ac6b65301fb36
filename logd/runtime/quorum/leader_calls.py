"""Sends commands to the leader of the metadata log, when that is another node."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Final, TypeVar

from logd_wire.errors import ErrorCode, LogdError, NetworkError, NotLeaderError
from logd_wire.errors import TimeoutError as CallTimeoutError
from logd_wire.shield import shield

from logd.metadata import Command, Reply
from logd.runtime.peers import Identify, PeerTransport, Submit, Submitted
from logd.runtime.ports import Clock

R = TypeVar("R", bound=Reply)

#: How long to wait for an answer to a command that can be repeated.
ATTEMPT_TIMEOUT_MS: Final = 5_000
#: How long the leader may take to answer the call that checks that it is reachable.
REACH_TIMEOUT_MS: Final = 1_000
#: After an answer, the leader counts as reachable for so long, and is not checked again.
REACHED_MS: Final = 100
#: Commands in flight; the leader accepts a few more calls from one node than this.
COMMANDS_MAX: Final = 128
#: Commands in flight from all nodes together. Heartbeats wait behind them on the leader's event
#: loop, and the return of a node makes every other node propose in-sync sets at the same moment.
CLUSTER_COMMANDS_MAX: Final = 256


class LeaderCalls:
    """Implements `Leader` over the peer transport; None where there are no peers."""

    def __init__(
        self, transport: PeerTransport | None, leader_address: Callable[[], str], clock: Clock
    ) -> None:
        """`leader_address` says where the leader is now; empty: unknown."""
        self._transport = transport
        self._leader_address = leader_address
        self._clock = clock
        self._share = COMMANDS_MAX
        self._room = asyncio.Semaphore(self._share)
        #: Who answered last, and when.
        self._reached: tuple[str, int] = ("", 0)
        #: Where the check is under way; all commands that come meanwhile wait for the same one. Its
        #: result is why it failed; None: it did not, or was called off.
        self._checks: dict[str, asyncio.Future[LogdError | None]] = {}

    def share_with(self, nodes: int) -> None:
        """Send no more at a time than one of `nodes` may. Commands that came before keep their
        earlier share."""
        share = min(max(CLUSTER_COMMANDS_MAX // max(nodes - 1, 1), 1), COMMANDS_MAX)
        if share != self._share:
            self._share, self._room = share, asyncio.Semaphore(share)

    async def submit(self, command: Command[R], *, timeout_ms: int) -> Submitted[R]:
        deadline_ms = self._clock.monotonic_ms() + timeout_ms
        async with self._admitted(timeout_ms):
            left_ms = max(deadline_ms - self._clock.monotonic_ms(), 1)
            return await self._submit(command, left_ms)

    @asynccontextmanager
    async def _admitted(self, timeout_ms: int) -> AsyncIterator[None]:
        room = self._room
        try:
            if room.locked():
                await asyncio.wait_for(room.acquire(), timeout_ms / 1000)
            else:
                # At once, without the task that a limited wait takes: every read passes here.
                await room.acquire()
        except TimeoutError:
            raise _nobody(f"{self._share} other commands wait for the leader") from None
        try:
            yield
        finally:
            room.release()

    async def _submit(self, command: Command[R], timeout_ms: int) -> Submitted[R]:
        address = self._leader_address()
        if self._transport is None or not address:
            raise _nobody("the leader of the metadata log is not known")
        if not command.repeatable:
            await self._reach(self._transport, address, timeout_ms)
        attempt_ms = min(timeout_ms, ATTEMPT_TIMEOUT_MS) if command.repeatable else timeout_ms
        try:
            answer = await self._transport.call(address, Submit(command), timeout_ms=attempt_ms)
        except (NetworkError, CallTimeoutError):
            self._reached = ("", 0)
            raise
        self._reached = (address, self._clock.monotonic_ms())
        return answer

    async def _reach(self, transport: PeerTransport, address: str, timeout_ms: int) -> None:
        """Check that the leader is reachable, so that a later failure means an unknown outcome."""
        reach_ms = min(timeout_ms, REACH_TIMEOUT_MS)
        while not self._is_reached(address):
            check = self._checks.get(address)
            if check is None:
                await self._check(transport, address, reach_ms)
                return
            try:
                error = await asyncio.wait_for(shield(check), reach_ms / 1000)
            except TimeoutError:
                raise _nobody("the leader does not answer in time") from None
            if error is not None:
                raise _unreachable(error)

    def _is_reached(self, address: str) -> bool:
        reached, at_ms = self._reached
        return reached == address and self._clock.monotonic_ms() - at_ms <= REACHED_MS

    async def _check(self, transport: PeerTransport, address: str, timeout_ms: int) -> None:
        check = self._checks[address] = asyncio.get_running_loop().create_future()
        try:
            await transport.call(address, Identify(), timeout_ms=timeout_ms)
        except (NetworkError, CallTimeoutError) as error:
            check.set_result(error)
            raise _unreachable(error) from error
        else:
            self._reached = (address, self._clock.monotonic_ms())
        finally:
            del self._checks[address]
            if not check.done():
                # Where this command was called off, one of those that wait checks anew.
                check.set_result(None)


def _unreachable(error: LogdError) -> LogdError:
    return _nobody(f"the leader cannot be reached: {error.message}")


def _nobody(why: str) -> LogdError:
    hint = "try again in a moment; `logd cluster health` says which nodes are missing"
    return NotLeaderError(why, hint=hint, code=ErrorCode.NOT_CONTROLLER)
