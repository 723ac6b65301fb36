"""`logd top`: runs the console's sampler, and shows its samples on a screen or prints them."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import wait
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, Final, TypeVar

from logd_wire.errors import AuthenticationError, TimeoutError

from logd.cli.connection.connect import open_async_admin
from logd.cli.options import Format, Invocation
from logd.cli.process.signals import ended_in_order
from logd.cli.terminal.output import emit, hand_over, json_text
from logd.cli.terminal.screen import Screen
from logd.cli.views import top_view
from logd.console.sampler import Sampler
from logd.reports.activity import Activity

if TYPE_CHECKING:
    from logd_client.aio import Admin

T = TypeVar("T")

_ASK_MS: Final = 5_000
#: Enough for a part that waits for another, if both run into their timeouts.
_SAMPLE_S_MAX: Final = 30.0
_RATE_S: Final = 1.0
_WAIT_S: Final = 0.2


class _Samples:
    """A sampler on a thread of its own, so that signals and a blocked terminal do not reach it."""

    def __init__(self, admin: Admin) -> None:
        self._admin = admin
        self._sampler = Sampler(admin)
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="logd-top", daemon=True)
        self._thread.start()

    def begin(self) -> None:
        """Take the first samples. Raises the reason if there is nothing to show."""

        async def checked() -> None:
            _check(await self._sampler.look(_SAMPLE_S_MAX))

        self._run(checked())

    def read(self, view: Callable[[Activity], T], *, fresh: bool = False) -> T:
        """What `view` makes of the newest samples; `fresh`: of samples that begin now."""

        async def viewed() -> T:
            seen = await self._sampler.look(0)
            return view(await self._sampler.refresh(_SAMPLE_S_MAX) if fresh else seen)

        return self._run(viewed())

    def close(self) -> None:
        async def ending() -> None:
            await self._sampler.close()
            await self._admin.close()
            others = asyncio.all_tasks() - {asyncio.current_task()}
            for task in others:
                task.cancel()
            await asyncio.gather(*others, return_exceptions=True)

        self._run(ending())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _run(self, work: Coroutine[Any, Any, T]) -> T:
        future = asyncio.run_coroutine_threadsafe(work, self._loop)
        # On Windows, Ctrl-C does not end a wait, and is handled after it.
        while not future.done():
            wait([future], _WAIT_S)
        return future.result()


@contextmanager
def _sampling(invocation: Invocation) -> Iterator[_Samples]:
    samples = _Samples(open_async_admin(invocation, request_timeout_ms=_ASK_MS))
    try:
        samples.begin()
        yield samples
    finally:
        samples.close()


def _check(seen: Activity) -> None:
    """Raise why there is nothing to show: a wrong address or login is no outage to wait out."""
    for failure in seen.failures.values():
        if isinstance(failure.error, AuthenticationError):
            raise failure.error
    if "topics" in seen.failures and (seen.unreachable or seen.cluster is None):
        raise seen.failures["topics"].error
    if not seen.at_ms and seen.cluster is None:
        raise TimeoutError("the cluster does not answer", hint="see `logd cluster health`")


def show_live(invocation: Invocation, interval_s: float, number: int | None) -> None:
    """Draw the samples until a key or a signal ends it."""
    colored = invocation.colored()
    with ended_in_order(), _sampling(invocation) as samples, Screen() as screen:
        while True:
            frame = partial(top_view.frame, size=screen.size(), number=number, colored=colored)
            screen.draw(samples.read(frame))
            if not screen.wait(interval_s):
                return


def print_samples(invocation: Invocation, interval_s: float | None, number: int | None) -> None:
    """Print one sample, or one after each interval."""

    def printed(seen: Activity) -> tuple[dict[str, Any], list[top_view.Table]]:
        if interval_s is None:
            _check(seen)
        return top_view.document(seen, number), top_view.tables(seen, number)

    with _sampling(invocation) as samples:
        time.sleep(_RATE_S)
        while True:
            document, tables = samples.read(printed, fresh=interval_s is None)
            if interval_s is not None and invocation.format is Format.JSON:
                print(json_text(document))
            else:
                emit(invocation, document=document, tables=tables, names=(), wrap=True)
            if interval_s is None:
                for part, why in document["missing"].items():
                    invocation.say(f"logd: {top_view.missing(part, why)}")
                return
            if invocation.format is not Format.JSON:
                print("---" if invocation.format is Format.YAML else "")
            hand_over()
            time.sleep(interval_s)
