"""The process of `logd backup create --every`: its log, connection, admin port and signals."""

from __future__ import annotations

import contextlib
import logging
import os
import threading
from collections.abc import Callable
from concurrent import futures
from typing import Final

from logd_client import Admin

from logd.backups.calls import Progress
from logd.backups.creating import Created
from logd.backups.folder import Folder
from logd.backups.repeating import ContinuousBackup, logger
from logd.cli.actions.admin_port import serving
from logd.cli.actions.backup_port import BackupEndpoints
from logd.cli.connection.connect import open_admin
from logd.cli.exits import UsageProblem, one_line
from logd.cli.options import Invocation
from logd.cli.process.signals import stop_requests
from logd.platform.heap import release_free_memory, use_one_heap
from logd.reports.times import parse_option_duration_ms

#: After a signal, the run under way gets this long.
_STOP_SECONDS: Final = 3.0


def serve(
    invocation: Invocation,
    folder: Folder,
    back_up: Callable[[Admin, Progress], Created],
    every: str,
    address: str,
) -> None:
    """Back up until Ctrl-C or SIGTERM. `address` is that of the admin port, or empty."""
    every_seconds = _interval_seconds(every)
    if invocation.timeout_seconds is not None:
        raise UsageProblem("--every runs until a signal stops it; leave out --timeout")
    if invocation.format is not None:
        invocation.refuse_unused("--format", "with --every: see `logd backup list`")
    use_one_heap()
    with (
        open_admin(invocation) as admin,
        stop_requests(10 * _STOP_SECONDS) as is_stopped,
        contextlib.ExitStack() as stack,
    ):
        logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
        logger.setLevel(logging.WARNING if invocation.quiet else logging.INFO)
        progress = Progress(lambda _: None, logger.info, logger.warning)

        def run_once() -> Created:
            try:
                return back_up(admin, progress)
            finally:
                release_free_memory()

        backups = ContinuousBackup(folder, run_once, every_seconds, one_line)
        if address:
            bound = stack.enter_context(serving(BackupEndpoints(backups), address))
            logger.info("health and metrics at http://%s", bound)
        logger.info("a backup to %s every %s", folder.where, every)
        _run_until(is_stopped, backups)
        logger.info("stopped; backups added: %d", backups.completed)


def _interval_seconds(text: str) -> float:
    try:
        seconds = parse_option_duration_ms(text) / 1000
    except ValueError as error:
        raise UsageProblem(f"--every: {error}") from None
    if not 1 <= seconds <= 30 * 86_400:
        raise UsageProblem(f"--every: {text!r} is not between 1s and 30d")
    return seconds


def _run_until(is_stopped: Callable[[], bool], backups: ContinuousBackup) -> None:
    """The loop gets a thread, because no signal interrupts a call to a hung disk."""
    stopping = threading.Event()
    with futures.ThreadPoolExecutor(1, "logd backup") as thread:
        running = thread.submit(backups.run, stopping.wait)
        while not (running.done() or is_stopped()):
            futures.wait([running], timeout=0.1)
        if not running.done():
            stopping.set()
            # Never cancelled: Python's exit also waits for the calls that a failed run left behind.
            limit = threading.Timer(_STOP_SECONDS, _abandon)
            limit.daemon = True
            limit.start()
        running.result()


def _abandon() -> None:
    """Safe at any moment, because only its manifest completes a backup."""
    logger.info("stopped; the next start continues what was under way")
    os._exit(0)
