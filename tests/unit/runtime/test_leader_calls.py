"""Commands for a leader elsewhere: one look whether it is there serves all that come at once."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

import pytest
from logd_wire.errors import ErrorCode, LogdError, NetworkError

from logd.metadata import DeleteTopic
from logd.model.ids import ClusterId, LogIndex
from logd.runtime.peers import Identify, Submit, Submitted
from logd.runtime.quorum.leader_calls import REACH_TIMEOUT_MS, REACHED_MS, LeaderCalls
from logd.testing.clock import SimClock
from logd.testing.loop import VirtualLoop

COMMANDS = 50


class SlowPeer:
    """Answers after `delay_ms`, or says that it is not there."""

    def __init__(self, clock: SimClock) -> None:
        self.clock = clock
        self.delay_ms = 10.0
        self.error: LogdError | None = None
        self.calls: list[type] = []

    async def call(self, address: str, call: Any, *, timeout_ms: int) -> Any:
        self.calls.append(type(call))
        await self.clock.sleep_ms(self.delay_ms)
        if self.error is not None:
            raise self.error
        return Submitted(ClusterId(b"c" * 16), LogIndex(7)) if isinstance(call, Submit) else None


def run(scenario: Callable[[SlowPeer, LeaderCalls], Coroutine[Any, Any, None]]) -> None:
    loop = VirtualLoop()

    async def main() -> None:
        clock = SimClock(loop)
        peer = SlowPeer(clock)
        await scenario(peer, LeaderCalls(peer, lambda: "node3:7172", clock))  # type: ignore[arg-type]

    try:
        loop.run(main(), limit_s=60)
        assert loop.failures == []
    finally:
        loop.finish()


async def submit(calls: LeaderCalls, timeout_ms: int = 5_000) -> Submitted | LogdError:
    try:
        return await calls.submit(DeleteTopic("t"), timeout_ms=timeout_ms)
    except LogdError as error:
        return error


def test_commands_that_come_at_once_share_a_look() -> None:
    async def scenario(peer: SlowPeer, calls: LeaderCalls) -> None:
        found = await asyncio.gather(*(submit(calls) for _ in range(COMMANDS)))
        assert all(isinstance(each, Submitted) for each in found)
        assert peer.calls == [Identify] + COMMANDS * [Submit]
        # An answer says as much as a look does, for a moment.
        await submit(calls)
        assert peer.calls.count(Identify) == 1
        await peer.clock.sleep_ms(REACHED_MS + 1)
        await submit(calls)
        assert peer.calls.count(Identify) == 2

    run(scenario)


def test_why_nobody_is_there_is_told_to_all() -> None:
    async def scenario(peer: SlowPeer, calls: LeaderCalls) -> None:
        peer.error = NetworkError("connection refused")
        found = await asyncio.gather(*(submit(calls) for _ in range(COMMANDS)))
        assert peer.calls == [Identify]
        for each in found:
            assert isinstance(each, LogdError)
            assert each.code is ErrorCode.NOT_CONTROLLER
            assert "connection refused" in each.message
        peer.error = None
        assert isinstance(await submit(calls), Submitted)

    run(scenario)


def test_who_has_less_time_than_the_look_takes_does_not_wait_for_its_end() -> None:
    async def scenario(peer: SlowPeer, calls: LeaderCalls) -> None:
        peer.delay_ms = REACH_TIMEOUT_MS / 2
        first = asyncio.ensure_future(submit(calls))
        await asyncio.sleep(0)
        began_ms = peer.clock.monotonic_ms()
        hasty = await submit(calls, timeout_ms=20)
        assert isinstance(hasty, LogdError) and hasty.code is ErrorCode.NOT_CONTROLLER
        assert peer.clock.monotonic_ms() - began_ms == pytest.approx(20, abs=1)
        assert isinstance(await first, Submitted)

    run(scenario)


def test_a_look_that_is_called_off_is_taken_by_another() -> None:
    async def scenario(peer: SlowPeer, calls: LeaderCalls) -> None:
        first = asyncio.ensure_future(submit(calls))
        second = asyncio.ensure_future(submit(calls))
        await peer.clock.sleep_ms(1)
        first.cancel()
        assert isinstance(await second, Submitted)
        assert peer.calls == [Identify, Identify, Submit]

    run(scenario)


@pytest.mark.parametrize(("nodes", "share"), [(1, 128), (3, 128), (5, 64), (30, 8), (300, 1)])
def test_the_more_nodes_there_are_the_fewer_commands_each_has_in_flight(nodes, share) -> None:
    async def scenario(peer: SlowPeer, calls: LeaderCalls) -> None:
        calls.share_with(nodes)
        every = asyncio.gather(*(submit(calls) for _ in range(200)))
        await peer.clock.sleep_ms(1.5 * peer.delay_ms)
        assert peer.calls.count(Submit) == share
        # Those that wait are not lost when a node joins.
        calls.share_with(nodes + 1)
        assert all(isinstance(each, Submitted) for each in await every)

    run(scenario)
