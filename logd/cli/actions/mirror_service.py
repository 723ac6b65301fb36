"""The process of `logd mirror run`: its log, admin port and signals."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from logd.cli.actions.admin_port import serving
from logd.cli.actions.mirror_port import MirrorEndpoints
from logd.cli.actions.mirroring import MirrorCommand
from logd.cli.exits import UsageProblem
from logd.cli.options import Invocation
from logd.cli.process.signals import stop_requests
from logd.mirror.running import Health, Mirror, logger, progress_line
from logd.mirror.target import Target
from logd.platform.heap import use_one_heap

if TYPE_CHECKING:
    from logd.mirror.source import Source

_STOP_SECONDS: Final = 20.0


def serve(invocation: Invocation, command: MirrorCommand, address: str) -> None:
    """Copy until Ctrl-C or SIGTERM. `address` is that of the admin port, or empty."""
    command.require_source()
    if invocation.timeout_seconds is not None:
        raise UsageProblem("a mirror runs until a signal stops it; leave out --timeout")
    if invocation.format is not None:
        invocation.refuse_unused("--format", "without --dry-run: see `logd mirror status`")
    use_one_heap()
    if invocation.verbose < 2:
        logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
    logger.setLevel(logging.WARNING if invocation.quiet else logging.INFO)
    # Containers may share a host name and a process id.
    holder = f"{socket.gethostname()[:64]} pid {os.getpid()} ({os.urandom(3).hex()})"
    health = Health()
    with stop_requests(_STOP_SECONDS) as is_stopped, contextlib.ExitStack() as stack:
        if address:
            bound = stack.enter_context(serving(MirrorEndpoints(health, command.address), address))
            logger.info("health and metrics at http://%s", bound)

        async def copy(source: Source, target: Target) -> None:
            logger.info("mirroring %s from %s", command.selection, source.address)
            await _run_until(is_stopped, Mirror(source, target, command.selection, holder, health))

        command.on_both(copy)
        logger.info("ended; %s", progress_line(health))


async def _run_until(is_stopped: Callable[[], bool], mirror: Mirror) -> None:
    running = asyncio.create_task(mirror.run())
    while not (running.done() or is_stopped()):
        await asyncio.wait([running], timeout=0.1)
    running.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await running
