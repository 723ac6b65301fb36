"""Calls that any node may answer, sent again where that helps, until time is over."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Awaitable, Callable
from typing import Any, Final

from google.protobuf.message import Message
from logd_wire.errors import (
    BootstrapError,
    ErrorCode,
    LogdError,
    NetworkError,
    OutcomeUnknownError,
    TimeoutError,
)

from logd_client._core.backoff import Backoff
from logd_client._engine.cluster import ASK_TIMEOUT_MS, Cluster, NodeConnection
from logd_client._engine.ports import Clock, Rng

#: Refusals after which a change may be sent again: it has certainly not happened.
NOT_DONE: Final = frozenset(
    {ErrorCode.OVERLOADED, ErrorCode.NOT_CONTROLLER, ErrorCode.SHUTTING_DOWN}
)
#: Ends of a call that tell nothing of what became of it.
NOT_KNOWN: Final = frozenset({ErrorCode.OUTCOME_UNKNOWN, ErrorCode.BOOTSTRAP})
#: Hints in a row that are followed without a wait.
HINTS_AT_ONCE_MAX: Final = 2


class RetryingCalls:
    """A sender of calls that any node answers, which retries them until their timeout.

    Raises what the node answers that is asked last.
    """

    def __init__(self, cluster: Cluster, clock: Clock, rng: Rng, timeout_ms: float) -> None:
        self._cluster = cluster
        self._clock = clock
        self._rng = rng
        self._timeout_ms = timeout_ms
        self._backoff = Backoff()

    async def read(self, method: str, request: Message) -> Any:
        """A call that changes nothing: repeated while that helps."""
        return await self.retry(
            lambda left_ms: self._cluster.ask(method, request, timeout_ms=left_ms)
        )

    async def change_again(
        self, method: str, request: Message, check: Callable[[Any], None] = lambda _answer: None
    ) -> Any:
        """A change that changes nothing more when it is done a second time: sent until it is
        answered. `check` may raise what is wrong with an answer. Errors as `_until_answered`."""
        return await self._until_answered(method, request, NOT_DONE | NOT_KNOWN, check=check)

    async def change_once(
        self, method: str, request: Message, *, settled_by: ErrorCode | None = None
    ) -> Any:
        """A change that carries an id drawn here, by which the cluster knows it again: sent until
        it is answered. Errors as `_until_answered`."""
        again = NOT_DONE | {ErrorCode.OUTCOME_UNKNOWN}
        return await self._until_answered(
            method, request, again, node_timeout_ms=ASK_TIMEOUT_MS, settled_by=settled_by
        )

    async def change_at_most_once(self, method: str, request: Message) -> Any:
        """A change that would happen twice: never sent again. Errors as `_until_answered`."""
        return await self._until_answered(method, request, frozenset())

    async def _until_answered(
        self,
        method: str,
        request: Message,
        again: frozenset[ErrorCode],
        *,
        node_timeout_ms: float = math.inf,
        check: Callable[[Any], None] = lambda _answer: None,
        settled_by: ErrorCode | None = None,
    ) -> Any:
        """Send again after one of `again`, also when nobody knows what became of the last try;
        one node has `node_timeout_ms` to answer.

        OutcomeUnknownError: it may have happened, or may yet. Time is over; or it was refused, but
        not the first time: what was sent before and not answered may arrive late, when there is no
        reason to refuse it any more. To the refusal `settled_by` that makes no difference.
        """
        await self._know_where_else()
        doubt: OutcomeUnknownError | None = None

        async def tried(left_ms: float) -> Any:
            nonlocal doubt
            try:
                connection = await self._cluster.any_connection()
                limit_ms = min(left_ms, node_timeout_ms)
                answer = await self._sent(connection, method, request, limit_ms)
                check(answer)
                return answer
            except OutcomeUnknownError as error:
                doubt = error
                raise
            except BootstrapError as error:
                if doubt is None:
                    raise
                # Each raise of the same error would add to where it came from.
                raise doubt.with_traceback(None) from error

        try:
            return await self.retry(tried, again)
        except LogdError as error:
            if doubt is None or error is doubt or error.code is settled_by:
                raise
            if error.code in NOT_DONE:
                raise doubt from error
            what = method.rpartition("/")[2]
            raise OutcomeUnknownError(
                f"outcome unknown: {what} was refused ({error.message}), but it had been sent "
                "before and no answer came: the first request may still take effect",
                hint="check whether it took effect before you retry",
                broker=error.broker,
                retriable=False,
            ) from error

    async def change_members(self, method: str, request: Message) -> Any:
        """A change of who is there, which a second time changes nothing more. Those that are there
        afterwards are known: the node that was asked may be the next to go."""
        answer = await self.change_again(method, request)
        with contextlib.suppress(LogdError):
            await self._cluster.refresh(())
        return answer

    async def _know_where_else(self) -> None:
        """Where else to ask, when the node that is asked goes."""
        if not self._cluster.metadata.nodes:
            await self._cluster.refresh(())

    async def _sent(
        self, connection: NodeConnection, method: str, request: Message, timeout_ms: float
    ) -> Any:
        """The answer of one node to a change; OutcomeUnknownError when none came."""
        try:
            return await connection.call(method, request, timeout_ms=timeout_ms)
        except (NetworkError, TimeoutError) as error:
            self._cluster.go_elsewhere(connection.address, error)
            what = method.rpartition("/")[2]
            raise OutcomeUnknownError(
                f"outcome unknown: {what} was sent, and no answer came ({error.message})",
                hint="check whether it took effect before you retry",
                broker=error.broker,
                retriable=False,
            ) from error

    def new_id(self) -> bytes:
        return bytes(int(self._rng.random() * 256) for _ in range(16))

    async def retry(
        self,
        call: Callable[[float], Awaitable[Any]],
        again: frozenset[ErrorCode] = NOT_DONE,
    ) -> Any:
        """Call until it does not end in one of `again`, or time is over."""
        deadline_ms = self._clock.monotonic_ms() + self._timeout_ms
        attempt = 0
        while True:
            began_ms = self._clock.monotonic_ms()
            left_ms = deadline_ms - began_ms
            try:
                return await call(max(1.0, left_ms))
            except LogdError as error:
                if error.code not in again:
                    raise
                took_ms = self._clock.monotonic_ms() - began_ms
                if error.code in NOT_DONE and left_ms < 3 * took_ms:
                    # The next refusal may take longer and come too late: that would leave in doubt
                    # what is certain now.
                    raise
                attempt += 1
                delay_ms = self._backoff.delay_ms(attempt, self._rng)
                # A hint is followed at once; but two nodes may name each other.
                if self._hinted(error) and attempt <= HINTS_AT_ONCE_MAX:
                    delay_ms = 0.0
                if delay_ms >= left_ms:
                    raise
            await self._clock.sleep_ms(delay_ms)

    def _hinted(self, error: LogdError) -> bool:
        """Whether a refusal named the node to go to; its sender is asked last from now on."""
        if error.code is ErrorCode.OVERLOADED or not error.broker:
            return False
        return self._cluster.go_elsewhere(error.broker, error)
