"""Replaces the methods that send and read with traced ones, so that others pay for no check."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import AsyncIterator, Callable, Generator, Iterable, Iterator
from contextlib import AbstractContextManager
from functools import partial, wraps
from importlib import import_module
from typing import Any, Self

from logd_wire import Headers, job_headers
from logd_wire.limits import HEADERS_MAX
from opentelemetry.trace import Span

import logd_client
from logd_client import aio
from logd_client._engine.jobs.envelope import EncodedJob, NewJob
from logd_client._producing import check_values
from logd_client._user_functions import awaited, is_coroutine_function, is_generator_function
from logd_client.otel._spans import (
    MESSAGE_COUNT,
    MESSAGE_ID,
    OFFSET,
    PARTITION,
    TASK,
    Message,
    Spans,
)
from logd_client.serializers import wire_headers
from logd_client.values import HeadersLike, ProducerRecord, RecordMetadata

Method = Callable[..., Any]
#: Yields the positional and named arguments for the method, and is sent what that returns.
Around = Generator[tuple[tuple[Any, ...], dict[str, Any]], Any, None]

_replaced: list[tuple[type, str, Method]] = []


def install(spans: Spans) -> None:
    for package in (logd_client, aio):
        for kind, name, around in (
            (package.Producer, "send", _send),
            (package.Producer, "send_and_wait", _send),
            (package.Producer, "_send_all", _send_many),
            (package.Queue, "_add", _add),
            (package.Queue, "_add_all", _add_all),
        ):
            _replace(kind, name, partial(_surrounded, partial(around, spans)))
        # Python may be built without sqlite3.
        with contextlib.suppress(ImportError):
            outbox = import_module(f"{package.__name__}.sql").Outbox
            _replace(outbox, "add", partial(_surrounded, partial(_add_to_outbox, spans)))
        _replace(package.Consumer, "run", partial(_run, spans))
        _replace(package.Queue, "take", partial(_loop, spans))
    _replace(logd_client.Consumer, "__iter__", partial(_loop, spans))
    _replace(aio.Consumer, "__aiter__", partial(_loop, spans))


def remove() -> None:
    while _replaced:
        setattr(*_replaced.pop())


def _replace(kind: type, name: str, wrap: Callable[[Method], Method]) -> None:
    owner = next(base for base in kind.__mro__ if name in vars(base))
    method = vars(owner)[name]
    _replaced.append((owner, name, method))
    setattr(owner, name, wraps(method)(wrap(method)))


# ---- sending -----------------------------------------------------------------------------------


def _surrounded(around: Callable[..., Around], method: Method) -> Method:
    def blocking(*arguments: Any, **named: Any) -> Any:
        steps = around(*arguments, **named)
        arguments, named = next(steps)
        try:
            return _finished(steps, method(*arguments, **named))
        except BaseException as error:
            steps.throw(error)
            raise

    async def awaiting(*arguments: Any, **named: Any) -> Any:
        steps = around(*arguments, **named)
        arguments, named = next(steps)
        try:
            return _finished(steps, await method(*arguments, **named))
        except BaseException as error:
            steps.throw(error)
            raise

    return awaiting if inspect.iscoroutinefunction(method) else blocking


def _finished(steps: Around, result: Any) -> Any:
    with contextlib.suppress(StopIteration):
        steps.send(result)
    return result


class _Traced(list[tuple[str, bytes | None]]):
    """The headers of a record that has its span: `send_and_wait` passes them on to `send`."""


def _send(spans: Spans, producer: object, /, topic: str, *value: Any, **named: Any) -> Around:
    if isinstance(headers := named.get("headers"), _Traced):
        yield (producer, topic, *value), named
        return
    with spans.sending(topic) as (span, carried):
        named["headers"] = _Traced(_with(headers, carried))
        sent = yield (producer, topic, *value), named
        if isinstance(sent, RecordMetadata):
            span.set_attributes({PARTITION: str(sent.partition), OFFSET: sent.offset})


def _send_many(spans: Spans, producer: object, /, topic: str, values: Any, **named: Any) -> Around:
    with spans.sending(topic) as (span, carried):
        check_values(values)
        values = (_record_with(each, carried) for each in values)
        sent = yield (producer, topic, values), named
        span.set_attribute(MESSAGE_COUNT, len(sent))


def _record_with(each: object, carried: Headers) -> ProducerRecord[Any, Any]:
    if not isinstance(each, ProducerRecord):
        return ProducerRecord(each, None, carried)
    headers = _with(each.headers, carried)
    return ProducerRecord(each.value, each.key, headers, each.partition, each.timestamp)


def _with(headers: HeadersLike | None, carried: Headers) -> Headers:
    """A record keeps a context of its own, and gets none that it has no room for."""
    own = wire_headers(headers or ())
    names = {name for name, _ in own}
    if "traceparent" in names or len(own) + len(carried) > HEADERS_MAX:
        return own
    return (*own, *(header for header in carried if header[0] not in names))


def _add(spans: Spans, queue: Any, job: NewJob) -> Around:
    with spans.sending(queue.name) as (span, carried):
        span.set_attribute(TASK, (dict(job.envelope.headers)[job_headers.NAME] or b"").decode())
        added = yield (queue, _job_with(job, carried)), {}
        span.set_attribute(MESSAGE_ID, added.id)
        if job.envelope.tx is None:
            span.set_attributes({PARTITION: str(added.partition), OFFSET: added.offset})


def _add_to_outbox(
    spans: Spans, outbox: object, /, tx: object, topic: str, *value: Any, **named: Any
) -> Around:
    with spans.sending(topic) as (span, carried):
        named["headers"] = _with(named.get("headers"), carried)
        span.set_attribute(MESSAGE_ID, (yield (outbox, tx, topic, *value), named))


def _add_all(spans: Spans, queue: Any, jobs: Iterable[EncodedJob]) -> Around:
    with spans.sending(queue.name) as (span, carried):
        added = yield (queue, (_job_with(job, carried) for job in jobs)), {}
        span.set_attribute(MESSAGE_COUNT, len(added))


def _job_with(job: EncodedJob, carried: Headers) -> NewJob:
    envelope, value = job
    return NewJob(envelope._replace(headers=(*envelope.headers, *carried)), value)


# ---- reading -----------------------------------------------------------------------------------


def _group_of(reader: object) -> str:
    state = getattr(reader, "_read_state", None)
    return state.config.group.group_id if state and state.config.group else ""


def _run(spans: Spans, method: Method) -> Method:
    is_async = inspect.iscoroutinefunction(method)

    def run(self: Any, each_record: Any = None, *, each_batch: Any = None, **named: Any) -> Any:
        group, wrapper = _group_of(self), _awaited_in if is_async else _called_in
        is_concurrent = named.get("concurrency") not in (None, 1)
        traced = partial(_traced, _in_thread if is_concurrent else wrapper)
        each_record = traced(partial(spans.processing, group=group), each_record)
        each_batch = traced(lambda batch: spans.processing_batch(batch.records, group), each_batch)
        return method(self, each_record, each_batch=each_batch, **named)

    async def awaiting(*arguments: Any, **named: Any) -> None:
        await run(*arguments, **named)

    return awaiting if is_async else run


def _traced(
    of_functions: Method, span: Callable[[Any], AbstractContextManager[Span]], handler: Any
) -> Any:
    """`run` chooses how to call a handler, or refuses it, by its kind. So that stays visible."""
    if not callable(handler) or is_generator_function(handler):
        return handler
    return partial(_awaited_in if is_coroutine_function(handler) else of_functions, span, handler)


def _in_thread(
    span: Callable[[Any], AbstractContextManager[Span]], handler: Method, record: object
) -> Any:
    """A coroutine that the handler returns runs on the loop, where it needs a span of its own."""
    answer = _called_in(span, handler, record)
    return _awaited_in(span, lambda _: answer, record) if inspect.iscoroutine(answer) else answer


def _called_in(
    span: Callable[[Any], AbstractContextManager[Span]], handler: Method, *arguments: Any
) -> Any:
    """With a database, the transaction precedes the record or batch."""
    with span(arguments[-1]):
        return handler(*arguments)


async def _awaited_in(
    span: Callable[[Any], AbstractContextManager[Span]], handler: Method, *arguments: Any
) -> Any:
    with span(arguments[-1]):
        if inspect.isawaitable(answer := handler(*arguments)):
            return await awaited(await answer)
        return answer


def _loop(spans: Spans, method: Method) -> Method:
    def iterate(self: object, *arguments: Any, **named: Any) -> Any:
        messages = method(self, *arguments, **named)
        enter = partial(spans.enter, group=_group_of(self))
        return (_each if inspect.isgenerator(messages) else _AsyncEach)(messages, enter)

    return iterate


Enter = Callable[[Message], Callable[[], None]]


def _each(messages: Any, enter: Enter) -> Iterator[Message]:
    with contextlib.closing(messages):
        for message in messages:
            leave = enter(message)
            try:
                yield message
            finally:
                leave()


class _AsyncEach:
    """An iterator with a span for each message, which lasts until the next one is asked for.

    A generator that `break` leaves is closed later and in another task, so its span would stay
    current in this one.
    """

    def __init__(self, messages: AsyncIterator[Message], enter: Enter) -> None:
        self._messages, self._enter = messages, enter
        self._leave: Callable[[], None] | None = None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message:
        self._end_span()
        message = await anext(self._messages)
        self._leave = self._enter(message)
        return message

    async def aclose(self) -> None:
        self._end_span()
        if close := getattr(self._messages, "aclose", None):
            await close()

    def _end_span(self) -> None:
        leave, self._leave = self._leave, None
        if leave is not None:
            leave()

    __del__ = _end_span
