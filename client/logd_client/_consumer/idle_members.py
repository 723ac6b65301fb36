"""Warns of a forgotten consumer in this process, whose partitions a new one would wait for.

A notebook's interrupted cell leaves one behind. Its heartbeats go on, so the group cannot tell it
from a slow member.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import Final

from logd_client._engine.consumer.engine import ConsumerEngine
from logd_client._runtime import Lifecycle, open_engines

logger = logging.getLogger("logd.client.group")

_WATCH_S: Final = 2.0


def watch_other_members(life: Lifecycle[ConsumerEngine]) -> None:
    """For a consumer that has just joined its group."""
    joined = life.use()
    for other in open_engines():
        if isinstance(other, ConsumerEngine) and other is not joined and _are_peers(other, joined):
            life.call_soon(partial(_look_later, joined, other))


def _are_peers(one: ConsumerEngine, other: ConsumerEngine) -> bool:
    return (
        one.group is not None
        and other.group is not None
        and one.group.config.group_id == other.group.config.group_id
        and one.cluster.config.bootstrap_servers == other.cluster.config.bootstrap_servers
    )


def _unread_positions(engine: ConsumerEngine) -> dict[object, int | None]:
    """Where its partitions stand; none if a read waits, or a `run` is at work."""
    fetcher, group = engine.fetcher, engine.group
    if group is None or not group.subscribed or fetcher.state.closed:
        return {}
    with fetcher.lock:
        is_read = fetcher.state.waiters or engine.reading.is_concurrent
        readers = list(fetcher.state.readers.values())
        if is_read or any(each.handed_until is not None for each in fetcher.state.in_hand):
            return {}
        return {each.tp: each.position for each in readers}


def _look_later(joined: ConsumerEngine, other: ConsumerEngine) -> None:
    if positions := _unread_positions(other):
        asyncio.get_running_loop().call_later(_WATCH_S, _look, joined, other, positions)


def _look(joined: ConsumerEngine, other: ConsumerEngine, before: dict[object, int | None]) -> None:
    now = _unread_positions(other)
    if joined.group is None or joined.closed or not (now and now.items() <= before.items()):
        return
    if joined.fetcher.state.in_hand:
        # It has work of its own, so nobody wonders yet.
        _look_later(joined, other)
        return
    logger.warning(
        "group %s: another consumer of this process holds partitions, and nobody has read from it "
        "for %g s; this one does not get their records. If it is left over, as from an interrupted "
        "notebook cell, close() it or restart the kernel, and use `with Consumer(...)`",
        joined.group.config.group_id,
        _WATCH_S,
    )
