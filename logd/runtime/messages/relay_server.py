"""The answering end of the relay: it runs the calls of one node on this node's queues.

    Append                -> a callback, no task  -> Done
    other unary calls     -> a task               -> Done or Room
    Attach                -> a task with a `Link` -> a WorkResponse for each reply of the queue
    Say, Cancel           -> act on the call with the same number, and have no answer

An error is the last answer of any call. The node's own calls take the same path without a network.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import cached_property, partial
from typing import Final, NamedTuple

from logd_wire.errors import InvalidRequestError, LogdError

from logd.runtime import relay_frames as calls
from logd.runtime.messages.local_queues import LocalQueues, WaitingCall
from logd.runtime.ports import Task
from logd.runtime.queues.dispatcher import Dispatcher
from logd.runtime.queues.link import FRAME_BYTES, Link
from logd.runtime.relay_frames import Done, RelayAnswer, RelayCall, RelaySource
from logd.runtime.signal import Signal, until_either_ends

#: Bytes of records that a session is sent before it gives credit back.
CREDIT_BYTES: Final = FRAME_BYTES
#: After a response with more messages, a session lets the loop go on.
_STEP_MESSAGES: Final = 256
_DONE: Final = Done()


async def serve_relay(local: LocalQueues, source: RelaySource) -> None:
    """Answer another node until its stream ends."""
    answers: list[tuple[int, RelayAnswer]] = []
    changed, written = asyncio.Event(), Signal()

    def answer(number: int, answer: RelayAnswer) -> None:
        answers.append((number, answer))
        changed.set()

    async def read() -> None:
        while (some := await source.read()) is not None:
            for number, call in some:
                stream.on_call(number, call)

    async def write() -> None:
        while await changed.wait():
            changed.clear()
            some, answers[:] = answers[:], []
            await source.write(some)
            del some
            written.set()

    async def flushed(response: RelayAnswer) -> None:
        while any(each is response for _, each in answers):
            await written.next.wait()

    stream = RelayServerStream(local, answer, flushed=flushed)
    try:
        await until_either_ends(read(), write())
    finally:
        stream.end()


class _Session(NamedTuple):
    """An attached session. A patient one sends a ping when its client waits for a commit."""

    link: Link
    dispatcher: Dispatcher
    is_patient: bool

    def say(self, call: calls.Say) -> None:
        self.link.grant(call.credit_bytes)
        self.link.submit(call.frame, at_once=not self.is_patient)
        if call.frame.ping:
            self.dispatcher.wake()


class RelayServerStream:
    """The calls of one node that are under way here, by number."""

    def __init__(
        self,
        local: LocalQueues,
        answer: Callable[[int, RelayAnswer], None],
        *,
        is_local: bool = False,
        flushed: Callable[[RelayAnswer], Awaitable[None]] | None = None,
    ) -> None:
        """`flushed` waits until an answer is taken for writing."""
        self._flushed = flushed
        self._local = local
        self._is_local = is_local
        self._answer = answer
        self._tasks: dict[int, Task] = {}
        #: These need no task. One that is cancelled goes on, and gets no answer.
        self._appends: dict[int, object] = {}
        self._is_appending = False
        self._sessions: dict[int, _Session] = {}

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()

    def on_call(self, number: int, call: RelayCall) -> None:
        if isinstance(call, calls.Say):
            if session := self._sessions.get(number):
                session.say(call)
        elif isinstance(call, calls.Cancel):
            self._appends.pop(number, None)
            if task := self._tasks.pop(number, None):
                task.cancel()
        elif number in self._tasks or number in self._appends:
            raise InvalidRequestError(f"relayed call {number} is under way already")
        elif isinstance(call, calls.Append):
            self._append(number, call)
        else:
            self._tasks[number] = self._local.spawn(self._run(number, call), "relayed call")

    def _append(self, number: int, call: calls.Append) -> None:
        token = self._appends[number] = object()
        self._is_appending = True
        try:
            self._local.append(call, partial(self._appended, number, token))
        except LogdError as error:
            self._appended(number, token, error.with_traceback(None))
        finally:
            self._is_appending = False

    def _appended(self, number: int, token: object, outcome: object) -> None:
        if self._is_appending:
            self._loop.call_soon(self._appended, number, token, outcome)
        elif self._appends.get(number) is token:
            del self._appends[number]
            self._answer(number, outcome if isinstance(outcome, LogdError) else _DONE)

    def end(self) -> None:
        self._appends.clear()
        for number in list(self._tasks):
            self.on_call(number, calls.Cancel())

    async def _run(self, number: int, call: WaitingCall | calls.Attach) -> None:
        answer: RelayAnswer
        try:
            if isinstance(call, calls.Attach):
                answer = await self._run_session(number, call)
            else:
                answer = await self._local.answer(call)
        except LogdError as error:
            answer = error
        self._tasks.pop(number, None)
        self._answer(number, answer)

    async def _run_session(self, number: int, call: calls.Attach) -> RelayAnswer:
        dispatcher = await self._local.dispatcher(call.attach.topic_id)
        link = dispatcher.attach(
            call.attach, call.first, self._local.budget, call.terms, is_local=self._is_local
        )
        link.credit_bytes = CREDIT_BYTES
        self._sessions[number] = _Session(link, dispatcher, call.attach.patient)
        try:
            while not (response := await link.next()).ended:
                self._answer(number, response)
                if self._flushed and len(response.records) > 8 * FRAME_BYTES:
                    # It is on the budget until the link is asked again.
                    await self._flushed(response)
                elif len(response.offsets) > _STEP_MESSAGES:
                    await asyncio.sleep(0)
                del response
            return response
        finally:
            self._sessions.pop(number, None)
            link.close()
