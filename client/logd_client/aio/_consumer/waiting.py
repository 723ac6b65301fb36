"""How a task waits for a consumer's records."""

from __future__ import annotations

import asyncio
import contextlib
import inspect

from logd_client._core.consumer.fetcher import Fetcher
from logd_client.values import TopicPartition


async def wait_for_news(
    fetcher: Fetcher, only: frozenset[TopicPartition] | None, timeout_s: float | None
) -> bool:
    """Wait until a read (of `only`, if given) may find something; False after `timeout_s`."""
    loop = asyncio.get_running_loop()
    news = asyncio.Event()

    def waiter() -> None:
        # The loop that waited may have been closed: nobody is left to be told.
        with contextlib.suppress(RuntimeError):
            loop.call_soon_threadsafe(news.set)

    if not fetcher.wait_nowait(waiter, only):
        return True
    try:
        async with asyncio.timeout(timeout_s):
            await news.wait()
    except TimeoutError:
        return False
    finally:
        fetcher.forget_waiter(waiter)
    return True


async def _result(answer: object) -> None:
    """Callbacks and handlers may be coroutines, or not."""
    if inspect.isawaitable(answer):
        await answer
