"""How a thread waits for a consumer's records."""

from __future__ import annotations

from logd_client import _threads
from logd_client._core.consumer.fetcher import Fetcher
from logd_client._io_thread import wait_event
from logd_client.values import TopicPartition


def wait_for_news(
    fetcher: Fetcher, only: frozenset[TopicPartition] | None, timeout_s: float | None
) -> bool:
    """Wait until a read (of `only`, if given) may find something; False after `timeout_s`."""
    news = _threads.event()
    waiter = news.set
    if not fetcher.wait_nowait(waiter, only):
        return True
    try:
        return wait_event(news, timeout_s, lambda: fetcher.woken_up)
    finally:
        fetcher.forget_waiter(waiter)
