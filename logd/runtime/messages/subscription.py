"""A session at a queue, kept by the node to which its client is connected.

    connecting --first response--> attached --error, or new options--> connecting
    either --left, queue deleted, refused--> ended

An attach names what the client holds and repeats every unconfirmed answer, so a failover of the
queue redelivers nothing.
"""

from __future__ import annotations

import asyncio
import contextlib
from bisect import bisect
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from itertools import accumulate, repeat
from operator import add
from typing import Final, NamedTuple

from logd_wire import WireRecord
from logd_wire.errors import LogdError, OutcomeUnknownError

from logd.model.work import (
    LEASES_MAX,
    JobFailure,
    JobRetry,
    SessionOptions,
    WorkAttach,
    WorkRequest,
    WorkResponse,
)
from logd.runtime.budget import Account, ByteBudget
from logd.runtime.messages.relay import (
    RETRY_TIMEOUT_MS,
    MessageRelay,
    RelayChannel,
    backoff_ms,
    error_of,
)
from logd.runtime.messages.relay_server import CREDIT_BYTES
from logd.runtime.relay_frames import Attach, RelayAnswer, Say
from logd.runtime.signal import Signal, Wake

#: How long the messages of a client stay leased after its node and the queue's leader have died.
TIMEOUT_MS: Final = 10_000
_HEARTBEAT_MS: Final = 2_000
#: Leases beyond those that have arrived. A client that does not read leaves the rest to others.
_AHEAD_MAX: Final = 4_000
#: The most that one `receive` returns, which bounds a step of its caller.
RECEIVED_MAX: Final = 256
#: Acks wait so long for others while their client holds so many messages, and four times theirs.
_LINGER_S: Final = 0.01
_LINGER_HELD_MIN: Final = 64

#: By offset; None settles the job.
_Answers = dict[int, JobRetry | JobFailure | None]


class Delivery(NamedTuple):
    """One message, as it is leased to a subscription."""

    offset: int
    record: WireRecord
    #: How often it has been delivered before.
    earlier: int
    #: Tells this delivery from others of the same message.
    lease: int


#: Makes a `Delivery` of a tuple. The class's own constructor runs Python code for each.
_as_delivery: Final[Callable[[tuple[int, WireRecord, int, int]], Delivery]] = partial(
    tuple.__new__, Delivery
)
#: All that an answer needs: a `Delivery`, or its fields without the record.
Delivered = tuple[int, WireRecord | None, int, int]


class Subscription:
    """A consumer's session at one queue: it receives deliveries and sends their answers.

    Answers for deliveries that the session has lost are ignored: those come again.
    """

    # Without slots, more than 30 attributes slow every access and call.
    __slots__ = (
        "_after_stop", "_answers", "_arrived", "_attach", "_attached", "_budget", "_call",
        "_changed", "_confirmed", "_decode", "_failures", "_flush_is_due", "_held", "_inbox",
        "_inbox_bytes", "_is_awaited", "_lacks_memory", "_last_sent_ms", "_leaving", "_linger",
        "_loop", "_on_end", "_options", "_pull", "_received", "_relay", "_renew_above",
        "_reserved_bytes", "_reserved_ms", "_sequence", "_taken_bytes", "_unconfirmed",
        "_used_bytes", "_waiting", "_window", "answered_ms", "ended",
    )  # fmt: skip

    def __init__(
        self,
        queue_id: bytes,
        session: int,
        options: SessionOptions,
        relay: MessageRelay,
        budget: ByteBudget,
        *,
        decode: Callable[[bytes], Iterable[WireRecord]],
        on_end: Callable[[Subscription], None],
        after_stop: Callable[[], Awaitable[None]] | None,
        worker: str = "",
        patient: bool = False,
    ) -> None:
        """`after_stop` runs once, when the consumer is cancelled or closed."""
        self._attach = WorkAttach(
            queue_id, 0, session, 0, TIMEOUT_MS, worker=worker, patient=patient
        )
        self._options = options
        self._relay = relay
        self._decode = decode
        self._budget = Account(budget)
        self._loop = asyncio.get_running_loop()
        self._changed = Signal()
        self._arrived = Wake(relay.clock)
        #: The channel and the number of the latest attach; None while the next one is due.
        self._call: tuple[RelayChannel, int] | None = None
        self._attached = self._flush_is_due = self._lacks_memory = self._leaving = False
        #: The next frame asks for a commit at once. A patient session gets none otherwise.
        self._is_awaited = False
        self._failures = self._sequence = self._confirmed = self._received = 0
        self._window = self._last_sent_ms = 0
        #: A client that holds more messages than this needs a frame, to renew `_AHEAD_MAX`.
        self._renew_above = 0
        self._linger: asyncio.TimerHandle | None = None
        #: Leases by offset. Records are on no budget once the client has them, so none is kept.
        self._held: dict[int, int] = {}
        self._answers: _Answers = {}
        self._unconfirmed: deque[tuple[int, _Answers]] = deque()
        self._inbox: list[Delivery] = []
        #: On the budget: the inbox, and what `receive` or `get` has returned last.
        self._inbox_bytes = self._taken_bytes = 0
        #: On the budget for the next frame after one has found no room, and until when.
        self._reserved_bytes = self._reserved_ms = 0
        #: Received since credit was last given back.
        self._used_bytes = 0
        #: The sequence of the frame with the pull of `get`; 0: not sent yet; None: no pull.
        self._pull: int | None = None
        self._waiting = 0
        self.answered_ms = -1
        self.ended: LogdError | None = None
        self._after_stop = after_stop
        self._on_end = on_end
        self._connect()

    # --- the client --------------------------------------------------------------------------

    def set_window(self, window: int) -> None:
        if self._options.consumes and (window := min(window, LEASES_MAX)) != self._window:
            self._window = window
            self._flush_soon()

    async def receive(self, bytes_max: int | None = None) -> list[Delivery]:
        """Wait for deliveries. They are on the node's budget until the next call.

        Their bodies exceed `bytes_max` only by the last one.
        """
        self.sent()
        renews = self._window > _AHEAD_MAX and len(self._held) > self._renew_above
        if renews or self._credit() > CREDIT_BYTES // 2:
            self._flush_soon()
        while not self._inbox:
            if self.ended:
                raise self.ended
            await self._arrived.wait(None)
        taken = self._inbox[:RECEIVED_MAX]
        if bytes_max is not None:
            totals = list(accumulate(len(each.record.value or b"") for each in taken))
            del taken[bisect(totals, bytes_max) + 1 :]
        del self._inbox[: len(taken)]
        # Sizes are known for whole frames only, so the last deliveries carry all of them.
        if not self._inbox:
            self._taken_bytes, self._inbox_bytes = self._inbox_bytes, 0
        return taken

    @property
    def has_deliveries(self) -> bool:
        return bool(self._inbox)

    @property
    def holds_deliveries(self) -> bool:
        return bool(self._held)

    async def until_within_budget(self) -> None:
        """Before a get, whose size is not known: wait until earlier ones are within the budget."""
        if not self._inbox:
            await self._budget.wait_while_overdrawn()

    async def get(self) -> tuple[Delivery | None, int]:
        """The next message if one waits, and how many wait behind it. Call `sent` afterwards."""
        self.sent()
        if not self._inbox and self._pull is None:
            self._pull = 0
            self._flush_soon()
        await self._until_or_timeout(lambda: self._pull is None)
        self._taken_bytes, self._inbox_bytes = self._inbox_bytes, 0
        return self._inbox.pop() if self._inbox else None, self._waiting

    def sent(self) -> None:
        """Take what `receive` or `get` has returned off the budget."""
        self._budget.release(self._taken_bytes)
        self._taken_bytes = 0

    def ack(self, deliveries: Iterable[Delivered]) -> None:
        self._answers |= dict.fromkeys(self._release(deliveries))
        if len(self._held) < max(_LINGER_HELD_MIN, 4 * len(self._answers)):
            self._flush_soon()
        elif self._linger is None:
            self._linger = self._loop.call_later(_LINGER_S, self._flush)

    def requeue(self, deliveries: Iterable[Delivered]) -> None:
        self._answers |= {at: JobRetry(at) for at in self._release(deliveries)}
        self._flush_soon()

    def give_back(self, deliveries: Iterable[Delivered]) -> None:
        """The client has not seen these."""
        for offset in self._release(deliveries):
            self._answers[offset] = JobRetry(offset, counts=False, unstarted=True)
        self._flush_soon()

    def give_back_inbox(self) -> None:
        """After `give_back` of what `receive` has returned, so that nothing overtakes that."""
        inbox, self._inbox = self._inbox, []
        self._taken_bytes, self._inbox_bytes = self._taken_bytes + self._inbox_bytes, 0
        self.give_back(inbox)

    def reject(self, deliveries: Iterable[Delivered]) -> None:
        self._answers |= {at: JobFailure(at, "rejected") for at in self._release(deliveries)}
        self._flush_soon()

    def _release(self, deliveries: Iterable[Delivered]) -> list[int]:
        held, self.answered_ms = self._held, self._relay.clock.monotonic_ms()
        return [at for at, _, _, lease in deliveries if held.get(at) == lease and held.pop(at)]

    async def settled(self) -> None:
        """Wait until the attach and the answers so far are committed. Raises LogdError."""
        last = self._unconfirmed[-1][0] if self._unconfirmed else 0
        if self._answers or last:
            has_more, self._is_awaited = bool(self._answers), True
            self._flush()
            if has_more:
                last = self._sequence + bool(self._answers)
        await self._until_or_timeout(
            lambda: (
                self._attached
                and (self._confirmed >= last or not (self._answers or self._unconfirmed))
            )
        )

    async def cancel(self) -> None:
        self.stop(leave=False)
        await self._stopped()

    async def close(self) -> None:
        self.stop(leave=True)
        await self._stopped()

    async def _stopped(self) -> None:
        with contextlib.suppress(LogdError):
            await self.settled()
        after, self._after_stop = self._after_stop, None
        if after is not None:
            with contextlib.suppress(LogdError):
                await after()

    def stop(self, *, leave: bool) -> None:
        """Take no more deliveries. `leave`: those without an answer wait again."""
        if self.ended or self._leaving:
            return
        self._options, self._window, self._leaving = SessionOptions(consumes=False), 0, leave
        self._pull = None
        self._empty_inbox()
        self._connect()
        self._last_sent_ms = self._relay.clock.monotonic_ms()

    async def _until_or_timeout(self, holds: Callable[[], bool]) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(RETRY_TIMEOUT_MS / 1000):
                while not holds():
                    if self.ended:
                        raise self.ended
                    await self._changed.next.wait()
                return
        raise OutcomeUnknownError("the queue is not available", hint="see `logd cluster health`")

    # --- the queue ---------------------------------------------------------------------------

    @property
    def _heartbeat_ms(self) -> int:
        return self._last_sent_ms + (RETRY_TIMEOUT_MS if self._leaving else _HEARTBEAT_MS)

    def _set_alarm(self) -> None:
        if not self.ended:
            self._relay.alarms.set(self._on_alarm, self._heartbeat_ms)
            if self._reserved_bytes:
                self._relay.alarms.set(self._on_alarm, self._reserved_ms + 1)

    def _on_alarm(self, now_ms: int) -> None:
        if self._reserved_bytes and now_ms > self._reserved_ms:
            self._unreserve()
        if now_ms >= self._heartbeat_ms:
            self._heartbeat(now_ms)
            # A queue of this node knows by now what has arrived, and needs no heartbeat.
            if (
                self._call
                and self._call[0].is_local
                and self._attached
                and not self._reserved_bytes
            ):
                return
        self._set_alarm()

    def _heartbeat(self, now_ms: int) -> None:
        if self._leaving:
            self.end(OutcomeUnknownError("the queue is not available"))
        elif self._attached:
            self._flush()
        elif self._call is not None:
            # The answer to an attach may wait for replicas or for memory, and the session with it.
            self._last_sent_ms = now_ms
            alive = WorkRequest(self._sequence, self._received)
            self._call[0].send(self._call[1], Say(alive, 0))

    def _disconnect(self) -> None:
        if self._call is not None:
            self._call[0].cancel(self._call[1])
        self._call, self._attached = None, False
        while self._unconfirmed:
            self._answers |= self._unconfirmed.pop()[1]

    def _connect(self) -> None:
        self._disconnect()
        self._set_alarm()
        try:
            channel = self._relay.channel_to(self._attach.topic_id)
        except LogdError as error:
            self._failed(error)
            return
        self._pull = self._pull and 0
        self._used_bytes = 0
        self._attach = self._attach._replace(attempt=self._attach.attempt + 1)
        attach = self._attach._replace(held=(*self._held, *self._answers))
        self._call = (
            channel,
            channel.start(Attach(attach, self._frame(), self._options), self._on_answer),
        )

    def _failed(self, error: LogdError) -> None:
        if not error.retriable:
            self.end(error)
            return
        self._disconnect()
        self._failures += 1
        self._relay.spawn(self._reconnect(), "subscription")

    async def _reconnect(self) -> None:
        await self._relay.clock.sleep_ms(backoff_ms(self._failures))
        if self._call is None and not self.ended:
            self._connect()

    def end(self, why: LogdError) -> None:
        if not self.ended:
            self.ended = why
            self._relay.alarms.cancel(self._on_alarm)
            self._on_end(self)
        self._disconnect()
        self._empty_inbox()
        self._held.clear()
        self._arrived.set()
        self._changed.set()

    def _empty_inbox(self) -> None:
        for each in self._inbox:
            del self._held[each.offset]
        self._budget.release(self._inbox_bytes + self._taken_bytes)
        self._inbox, self._inbox_bytes, self._taken_bytes = [], 0, 0
        self._unreserve()

    def _unreserve(self) -> None:
        if self._reserved_bytes:
            self._budget.release(self._reserved_bytes)
            self._reserved_bytes = 0

    def _flush_soon(self) -> None:
        if not self._flush_is_due:
            self._flush_is_due = True
            self._loop.call_soon(self._flush)

    def _credit(self) -> int:
        return max(self._used_bytes - self._inbox_bytes - self._taken_bytes, 0)

    def _flush(self) -> None:
        self._flush_is_due = False
        if self._linger is not None:
            self._linger.cancel()
            self._linger = None
        if self._attached and self._call is not None:
            credit = self._credit()
            self._used_bytes -= credit
            self._last_sent_ms = self._relay.clock.monotonic_ms()
            frame, self._is_awaited = self._frame(ping=self._is_awaited), False
            self._call[0].send(self._call[1], Say(frame, credit))

    def _frame(self, *, ping: bool = False) -> WorkRequest:
        self._sequence += 1
        answers, self._answers = self._answers, {}
        if answers:
            self._unconfirmed.append((self._sequence, answers))
        if self._pull == 0:
            self._pull = self._sequence
        held, pull = len(self._held), int(self._pull == self._sequence)
        self._renew_above = held + RECEIVED_MAX
        window = 0 if self._lacks_memory else min(self._window, held + _AHEAD_MAX)
        frame = WorkRequest(self._sequence, self._received, window, pull, tuple(answers))
        if ping or self._leaving or any(answers.values()):
            frame = frame._replace(
                settled=tuple([at for at in answers if answers[at] is None]),
                retried=tuple([each for each in answers.values() if isinstance(each, JobRetry)]),
                failed=tuple([each for each in answers.values() if isinstance(each, JobFailure)]),
                leave=self._leaving,
                ping=ping,
            )
        return frame

    def _on_answer(self, response: RelayAnswer) -> None:
        if not isinstance(response, WorkResponse):
            self._failed(error_of(response))
            return
        self._confirmed = max(self._confirmed, response.confirmed)
        while self._unconfirmed and self._unconfirmed[0][0] <= self._confirmed:
            self._unconfirmed.popleft()
        if response.ended and self._leaving:
            self.end(LogdError("the subscription is closed"))
            return
        if response.ended:
            self._connect()
            return
        if not self._attached:
            self._attached, self._failures = True, 0
            self._forget(response.lost)
            self._flush_soon()
        if response.offsets:
            self._on_deliveries(response)
        if self._pull and self._pull <= self._confirmed:
            self._pull, self._waiting = None, response.waiting
        self._changed.set()

    def _forget(self, offsets: Iterable[int]) -> None:
        for offset in offsets:
            self._held.pop(offset, None)
            self._answers.pop(offset, None)
        self._inbox = [each for each in self._inbox if each.offset in self._held]
        if not self._inbox:
            self._budget.release(self._inbox_bytes)
            self._inbox_bytes = 0

    def _on_deliveries(self, response: WorkResponse) -> None:
        offsets, size = response.offsets, len(response.records)
        self._received = response.lease
        if response.limited:
            # A rate counts a message from the frame that reports its arrival.
            self._renew_above = 0
        self._set_alarm()
        self._used_bytes += size
        earlier = map(add, response.failures, response.losses) if response.failures else repeat(0)
        fields = zip(offsets, self._decode(response.records), earlier, repeat(response.lease))
        deliveries = list(map(_as_delivery, fields))
        self._held |= dict.fromkeys(offsets, response.lease)
        if not (self._lacks_memory and self._options.consumes) and self._acquire_memory(size):
            self._inbox += deliveries
            self._inbox_bytes += size
            self._arrived.set()
        else:
            self.give_back(deliveries)
            if not self._lacks_memory:
                self._lacks_memory = True
                self._relay.spawn(self._wait_for_memory(max(size, CREDIT_BYTES)), "subscription")

    def _acquire_memory(self, size: int) -> bool:
        """A frame of this node's own queue has waited for the same budget, and is still on it.
        A get has waited in `until_within_budget`."""
        is_local = bool(self._call and self._call[0].is_local)
        has_waited = is_local or size <= self._reserved_bytes or not self._options.consumes
        if has_waited:
            self._budget.overdraw(size)
        self._unreserve()
        return has_waited or self._budget.try_acquire(size)

    async def _wait_for_memory(self, size: int) -> None:
        await self._budget.acquire(size)
        self._reserved_bytes = size
        self._reserved_ms = self._relay.clock.monotonic_ms() + _HEARTBEAT_MS
        self._lacks_memory = False
        if self._options.consumes and not self.ended:
            # Returns the jobs that are still on their way, which keeps the order.
            self._connect()
        else:
            self._unreserve()
