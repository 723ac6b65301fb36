"""A process that runs one node until it is told to stop."""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import signal
import sys
from collections.abc import Callable, Coroutine, Sequence
from contextlib import AsyncExitStack, suppress
from importlib import import_module
from typing import Any

from logd_wire.errors import ConfigError, StorageFailedError

from logd.app.assembly import running_on
from logd.app.collector import collect_regularly, spare_the_collector
from logd.model.listeners import ListenersSection
from logd.model.node_config import NodeConfig, NodeConfigEntry
from logd.node.network.reserved_ports import Reserved, reserved_ports
from logd.node.node import Node, remedy_for
from logd.platform.resources import allow_open_files, grow_descriptor_table

_logger = logging.getLogger("logd.node")

#: Called with the real addresses once the node serves.
Ready = Callable[[ListenersSection], object]

#: How long a thread waits for the GIL before it interrupts the holder. With Python's 5 ms, a thread
#: that computes would add that much to each iteration of the loop.
_SWITCH_INTERVAL_S = 0.001
#: A busy loop never rests, and each of its iterations restarts that wait, so the disk's writer gets
#: in only by interrupting at once. On a loop that does rest, that costs more than it gains.
_BUSY_SWITCH_INTERVAL_S = 0.00002
_BUSY_SHARE = 0.7


async def serve(
    config: NodeConfig,
    entries: Sequence[NodeConfigEntry] = (),
    *,
    ready: Callable[[str], None] | None = None,
) -> None:
    """Run a node until SIGTERM or SIGINT; `ready` is called with its address once it serves.

    A node that waits for others to form a cluster ends by the signals too. Raises
    StorageFailedError when it had to stop by itself.
    """
    with reserved_ports(config) as reserved:
        await _serve(reserved, entries, lambda at: ready and ready(at.advertised))


def run(reserved: Reserved, entries: Sequence[NodeConfigEntry], ready: Ready) -> None:
    """`serve` as the work of a whole process, which has reserved the ports before its imports."""
    # The caller may have paused the collector for those imports.
    gc.freeze()
    gc.enable()
    os.umask(0o077)
    # Every partition that is written to has a file open, and every client a socket.
    allow_open_files()
    grow_descriptor_table()
    _runner()(_serve(reserved, entries, ready))


async def _serve(reserved: Reserved, entries: Sequence[NodeConfigEntry], ready: Ready) -> None:
    loop = asyncio.get_running_loop()
    asked_to_stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, asked_to_stop.set)
    async with AsyncExitStack() as stack:
        starting = stack.enter_async_context(running_on(reserved, entries, owns_signals=True))
        node = await _unless_asked_to_stop(starting, asked_to_stop)
        if node is None:
            _logger.info("stopped before the node served")
            return
        spare_the_collector()
        stack.callback(loop.create_task(collect_regularly(clients=node.scheduler)).cancel)
        node.scheduler.on_load = _set_switch_interval
        _set_switch_interval(0)
        ready(node.config.listeners)
        ends = [loop.create_task(asked_to_stop.wait()), loop.create_task(node.failed.wait())]
        await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        for end in ends:
            end.cancel()
        if node.failure is None:
            _logger.info("stopping")
    if isinstance(node.failure, ConfigError):
        raise node.failure
    if node.failure is not None:
        raise StorageFailedError(
            f"the node stopped by itself: {node.failure}",
            hint=f"nothing was acknowledged after the error; {remedy_for(node.failure)}",
            retriable=False,
        ) from node.failure


def _set_switch_interval(busy_share: float) -> None:
    is_busy = busy_share > _BUSY_SHARE
    sys.setswitchinterval(_BUSY_SWITCH_INTERVAL_S if is_busy else _SWITCH_INTERVAL_S)


async def _unless_asked_to_stop(
    starting: Coroutine[Any, Any, Node], asked_to_stop: asyncio.Event
) -> Node | None:
    """The node once it has started; None: it was asked to stop before, and has given up."""
    loop = asyncio.get_running_loop()
    work = loop.create_task(starting, name="start")
    asked = loop.create_task(asked_to_stop.wait())
    try:
        await asyncio.wait([work, asked], return_when=asyncio.FIRST_COMPLETED)
        if work.done():
            return work.result()
        work.cancel()
        with suppress(asyncio.CancelledError):
            await work
        return None
    finally:
        asked.cancel()
        work.cancel()


def _runner() -> Callable[[Coroutine[Any, Any, None]], None]:
    """uvloop's `run` where it is installed, else asyncio's."""
    with suppress(ImportError):
        run: Callable[[Coroutine[Any, Any, None]], None] = import_module("uvloop").run
        return run
    return asyncio.run
