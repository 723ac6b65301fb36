"""The hooks of an app, and how a worker calls them and the callbacks of its queues."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextvars import Context, copy_context
from functools import partial
from typing import Any, Protocol

from logd_wire.errors import ConfigError, LogdError
from logd_wire.words import printable

from logd_client._annotations import signature_of
from logd_client._jobs import django_connections
from logd_client._jobs.handler_thread import HandlerThread
from logd_client._user_functions import (
    LAZY_TYPES,
    awaited,
    check_result,
    is_coroutine_function,
    is_generator_function,
    is_kind,
)
from logd_client.jobs import Job

logger = logging.getLogger("logd.client.worker")

Hook = Callable[..., Any]


class Tracer(Protocol):
    """What puts a span around each run."""

    def run(self, job: Job) -> contextlib.AbstractContextManager[object]:
        """Entered in the worker's task, outside the hooks."""

    def carried(self) -> dict[str, str]:
        """The current span, for a child process."""

    def resumed(self, carried: dict[str, str]) -> contextlib.AbstractContextManager[object]:
        """Entered in the child process, outside the hooks."""


#: A worker reads it at its start.
tracer: Tracer | None = None


class HookCaller:
    """The caller of one job's hooks.

    Functions run in `thread`, or without one on the loop, and coroutines in the current task. Each
    sees the context variables that the others have set.
    """

    def __init__(self, thread: HandlerThread | None) -> None:
        self.thread = thread
        self._in_task = copy_context()
        self._in_thread = copy_context()

    async def call(self, function: Hook, *arguments: object) -> Any:
        """What `function` returns, which may be a coroutine."""
        if self.thread is None or inspect.iscoroutinefunction(function):
            return function(*arguments)
        self._in_thread.run(_adopt, self._in_task, copy_context())
        before = self._in_thread.copy()
        try:
            return await self.thread.call(partial(self._in_thread.run, function, *arguments))
        finally:
            _adopt(before, self._in_thread.copy())
            self._in_task = copy_context()

    async def result_of(self, function: Hook, *arguments: object) -> Any:
        """The result of a function or of a coroutine. Raises ConfigError for a generator."""
        value = await self.call(function, *arguments)
        if inspect.isawaitable(value):
            value = await awaited(await value)
        if type(value) in LAZY_TYPES:
            check_result(f"hook {_name(function)}", value)
        return value

    async def notify(self, callbacks: Iterable[Hook], *arguments: object) -> None:
        """Call each, and only log what it raises."""
        for callback in callbacks:
            try:
                await self.result_of(callback, *arguments)
            except BaseException as error:
                _raise_cancellation(error)
                logger.exception("callback %s has raised", _name(callback))

    @contextlib.asynccontextmanager
    async def with_django(self) -> AsyncIterator[None]:
        """Inside, the calls have sound database connections if the process uses Django."""
        async with contextlib.AsyncExitStack() as stack:
            if django_connections.is_used():
                await stack.enter_async_context(django_connections.own_thread())
                if self.thread is not None:
                    await self.call(django_connections.refresh)
                    stack.push_async_callback(self.call, django_connections.refresh)
            yield


class Hooks:
    """The hooks of an app, each kind in the order of its registration."""

    def __init__(self) -> None:
        self.before: list[Hook] = []
        self.around: list[Hook] = []
        self.after: list[Hook] = []
        self.on_start: list[Hook] = []
        self.on_stop: list[Hook] = []

    @property
    def all(self) -> list[Hook]:
        return [*self.before, *self.around, *self.after, *self.on_start, *self.on_stop]

    @property
    def tracer(self) -> Tracer | None:
        return tracer

    @property
    def surround_jobs(self) -> bool:
        return bool(self.before or self.around or self.after or tracer)

    async def start(self, caller: HookCaller) -> None:
        """Raises LogdError for the first hook that fails."""
        for hook in self.on_start:
            try:
                await caller.result_of(hook)
            except BaseException as error:
                _raise_cancellation(error)
                logger.exception("hook %s has raised", _name(hook))
                raise LogdError(
                    printable(f"the worker has not started: {_name(hook)} has raised {error!r}"),
                    hint="no job was taken",
                ) from error

    async def run(self, caller: HookCaller, job: Job, handler: Callable[[], Awaitable[Any]]) -> Any:
        """The handler's result; None if a hook has swallowed its exception."""
        value = error = None
        try:
            for hook in self.before:
                await caller.result_of(hook, job)
            async with contextlib.AsyncExitStack() as stack:
                for hook in self.around:
                    await _enter(stack, caller, hook, job)
                value = await handler()
        except BaseException as raised:
            error = raised
            raise
        finally:
            await caller.notify(self.after, job, error)
        return value


async def _enter(
    stack: contextlib.AsyncExitStack, caller: HookCaller, hook: Hook, job: Job
) -> None:
    manager = await caller.call(hook, job)
    if hasattr(manager, "__enter__") and not (caller.thread is None and _is_async(manager)):
        await caller.call(manager.__enter__)
        stack.push_async_exit(partial(caller.result_of, manager.__exit__))
    elif _is_async(manager):
        await stack.enter_async_context(manager)
    else:
        if inspect.iscoroutine(manager):
            manager.close()
        raise ConfigError(
            f"hook {_name(hook)} has returned a {type(manager).__name__}",
            hint="a hook of around_job yields once, or returns a context manager",
        )


def _is_async(manager: object) -> bool:
    return hasattr(manager, "__aenter__")


def checked(kind: str, hook: Hook, *parameters: str) -> Hook:
    """What the worker calls for `hook`. Raises ConfigError."""
    hint = f"write def hook({', '.join(parameters)}) under @app.{kind}"
    if not callable(hook):
        raise ConfigError(f"{hook!r:.80} is not a function", hint=hint)
    try:
        # Some functions that are written in C have no signature.
        with contextlib.suppress(ValueError):
            signature_of(hook, follow_wrapped=False).bind(*parameters)
    except TypeError as problem:
        raise ConfigError(f"hook {_name(hook)} does not fit: {problem}", hint=hint) from None
    is_async = is_kind(hook, inspect.isasyncgenfunction)
    if is_generator_function(hook):
        if kind != "around_job":
            raise ConfigError(f"hook {_name(hook)} is a generator", hint="only around_job yields")
        return contextlib.asynccontextmanager(hook) if is_async else contextlib.contextmanager(hook)
    if kind == "around_job" and is_coroutine_function(hook):
        raise ConfigError(f"hook {_name(hook)} does not yield", hint="yield where the job runs")
    return hook


def _adopt(before: Context, after: Context) -> None:
    """Make the changes from `before` to `after` in the current context."""
    for variable, value in after.items():
        if variable not in before or before[variable] is not value:
            variable.set(value)


def _raise_cancellation(error: BaseException) -> None:
    task = asyncio.current_task()
    if isinstance(error, asyncio.CancelledError) and task is not None and task.cancelling():
        raise error


def _name(hook: object) -> str:
    return str(getattr(hook, "__name__", hook))
