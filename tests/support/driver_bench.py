"""A disk driver with everything around it under the test's control."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from types import SimpleNamespace
from typing import Any, TypeVar

from logd_wire.batch import as_control, empty_batch, read_header
from logd_wire.errors import InvalidRecordError, LogdError

from logd.native.counters import PartitionCounters
from logd.runtime.adapters import TaskSpawn
from logd.runtime.ports import WriteJob
from logd.runtime.writer.control_types import QUEUE_TURN
from logd.runtime.writer.disk_driver import DiskDriver
from logd.runtime.writer.disk_operations import QueuedAppend, reply_to
from logd.storage import HandleBudget
from tests.support.loops import settle

T = TypeVar("T")


class ManualDisk:
    """Writes run at once; every sync waits until the test lets it go."""

    def __init__(self) -> None:
        self.writes = self.writer_syncs = self.early_wakes = 0
        #: If there is one, the result of a write reaches the loop once it is set.
        self.write_gate: asyncio.Event | None = None
        self.syncs: list[tuple[Callable[[], Any], asyncio.Future[Any]]] = []

    def write(self, work: Callable[[], T]) -> Awaitable[T]:
        self.writes += 1
        done = _done(work)
        return done if self.write_gate is None else _behind(self.write_gate, done)

    def sync(self, work: Callable[[], T]) -> Awaitable[T]:
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self.syncs.append((work, future))
        return future

    def write_then_sync(self, job: WriteJob) -> None:
        call_soon = asyncio.get_running_loop().call_soon

        def written(write: asyncio.Future[Any]) -> None:
            sync, is_awaited = write.result()
            if sync is None:
                call_soon(job.done, None)
                return
            self.writer_syncs += 1
            self.sync(sync).add_done_callback(lambda done: job.done(done.exception()))
            if is_awaited:
                self.early_wakes += 1
                call_soon(job.written)

        write = asyncio.ensure_future(self.write(job.write))
        if write.done():
            written(write)
        else:
            write.add_done_callback(written)

    def read(self, work: Callable[[], T], *, recent: bool = False) -> Awaitable[T]:
        return _done(work)

    async def close(self) -> None:
        return None

    def finish_sync(self, number: int = 0) -> None:
        work, future = self.syncs.pop(number)
        try:
            future.set_result(work())
        except (LogdError, OSError) as error:
            future.set_exception(error)


async def _behind(gate: asyncio.Event, result: Awaitable[T]) -> T:
    await gate.wait()
    return await result


def _done(work: Callable[[], T]) -> asyncio.Future[T]:
    future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
    try:
        future.set_result(work())
    except OSError as error:
        future.set_exception(error)
    return future


class Offset(int):
    """Stands for `Appended`."""

    duplicate = False


class FakeLog:
    """Counts records; every batch holds one."""

    def __init__(self) -> None:
        self.written = 0
        self.runs: list[int] = []
        self.fail_append: OSError | None = None
        self.fail_sync: OSError | None = None
        self.synced: list[int] = []
        self.durable_end = 0

    @property
    def view(self) -> SimpleNamespace:
        return SimpleNamespace(
            start_offset=0, durable_end_offset=self.durable_end, written_end_offset=self.written
        )

    def append_run(self, batches, _headers, _leader_epoch, _now_ms, date_ms=None):
        if self.fail_append is not None:
            raise self.fail_append
        self.runs.append(len(batches))
        self.written += len(batches)
        return [Offset(each) for each in range(self.written - len(batches), self.written)]

    def prepare_sync(self) -> SimpleNamespace | None:
        end = self.written
        if end == self.view.durable_end_offset:
            return None
        point = SimpleNamespace(end=end, done=False)
        point.run = lambda: self._sync(point)
        return point

    def _sync(self, point: SimpleNamespace) -> None:
        if self.fail_sync is not None:
            raise self.fail_sync
        self.synced.append(point.end)
        point.done = True

    def complete_sync(self, point: SimpleNamespace) -> None:
        self.durable_end = point.end


class Target(PartitionCounters):
    """A log as its partition presents it."""

    def __init__(self, name: bytes, *, sync_before_ack: bool = True) -> None:
        self.key = (name * 16, 0)
        self.log: Any = FakeLog()
        self.sync_before_ack = sync_before_ack
        self.uses_reserve = False
        self.write_listeners: list[Any] = []
        self.tail: Any = None
        self.decider = None
        self.has_followers = False
        self.checks_records = True
        #: The end of the log at each call of `written`.
        self.told_written: list[int] = []
        self.durable_when_answered: list[int] = []
        self.answered_bytes = 0

    def check_records(self, batch: bytes) -> None:
        if batch == b"refused":
            raise InvalidRecordError("not this one")

    def settle(self, queued: QueuedAppend) -> None:
        for (batch, _, _, reply, _), appended in zip(queued.entries, queued.results, strict=True):
            self.answered_bytes += len(batch)
            self.durable_when_answered.append(self.log.view.durable_end_offset)
            reply(appended)

    def written(self) -> None:
        self.told_written.append(self.log.view.written_end_offset)

    def published(self) -> None:
        return None


def append(driver, target, batch, header, control=None) -> asyncio.Future[Any]:
    answer = asyncio.get_running_loop().create_future()
    driver.append(target, 0, (batch, header, -1, reply_to(answer), None), control)
    return answer


def append_copied(driver, target, batches, append_ms) -> asyncio.Future[Any]:
    answer = asyncio.get_running_loop().create_future()
    driver.append_copied(target, batches, append_ms, reply_to(answer))
    return answer


class RecordingLedger:
    def __init__(self) -> None:
        self.lines: list[dict[Any, int]] = []
        self.fail: OSError | None = None

    def append(self, ends: dict[Any, int]) -> None:
        if self.fail is not None:
            raise self.fail
        self.lines.append(dict(ends))

    def sync(self) -> None:
        return None


class Bench:
    """A driver with everything around it under the test's control."""

    def __init__(self) -> None:
        self.disk = ManualDisk()
        self.ledger = self.make_ledger()
        self.free_bytes = 1_000_000
        self.now_ms = 0
        self.fatal: list[BaseException] = []
        ledger: Any = self.ledger
        self.driver = DiskDriver(
            disk=self.disk,
            ledger=ledger,
            clock=SimpleNamespace(wall_ms=lambda: 1_000, monotonic_ms=lambda: self.now_ms),
            free_bytes=lambda: self.free_bytes,
            free_bytes_min=1_000,
            handles=HandleBudget(65_536),
            on_fatal=self.fatal.append,
        )
        self.spawn = TaskSpawn(self.fatal.append)
        self.driver.start(self.spawn, "disk")

    def make_ledger(self) -> Any:
        return RecordingLedger()

    async def finish(self, *answers: asyncio.Future[Any]) -> None:
        """Let every sync go until all these are answered."""
        while not all(answer.done() for answer in answers):
            await settle()
            while self.disk.syncs:
                self.disk.finish_sync()

    def append(self, target: Target, batch: bytes = b"x") -> asyncio.Future[Any]:
        return append(self.driver, target, batch, read_header(empty_batch(0, 1, 0)))

    def decide(self, target: Target, control=QUEUE_TURN) -> asyncio.Future[Any]:
        batch = as_control(empty_batch(0, 1, 0))
        return append(self.driver, target, batch, read_header(batch), control)
