"""The disk port on real threads: order, errors, and what becomes of work that nobody waits for."""

from __future__ import annotations

import asyncio
import threading

import pytest

from logd.runtime.adapters import ThreadDisk


async def test_writes_run_one_after_the_other_and_all_before_the_end() -> None:
    disk = ThreadDisk("test")
    done: list[tuple[int, str]] = []
    begin = threading.Event()

    def work(number: int) -> int:
        begin.wait()
        done.append((number, threading.current_thread().name))
        return number

    writes = [disk.write(lambda number=number: work(number)) for number in range(20)]  # type: ignore[misc]
    begin.set()
    await disk.close()
    assert done == [(number, "test-write") for number in range(20)]
    assert await asyncio.gather(*writes) == list(range(20))
    with pytest.raises(RuntimeError, match="closed"):
        disk.write(lambda: 1)


async def test_an_error_is_raised_to_its_caller_and_ends_nothing() -> None:
    disk = ThreadDisk("test")

    def fail() -> None:
        raise OSError(5, "broken")

    for begin in (disk.write, disk.sync, disk.read):
        with pytest.raises(OSError, match="broken"):
            await begin(fail)
    with pytest.raises(OSError, match="broken"):
        await disk.read(fail, recent=True)
    assert await disk.write(lambda: 7) == 7
    await disk.close()


async def test_a_write_that_is_cancelled_before_it_begins_is_not_done() -> None:
    disk = ThreadDisk("test")
    begin, done = threading.Event(), []
    first = asyncio.ensure_future(disk.write(begin.wait))
    second = asyncio.ensure_future(disk.write(lambda: done.append(2)))
    await asyncio.sleep(0)
    second.cancel()
    begin.set()
    assert await first
    await disk.close()
    assert not done


class Job:
    """Notes its steps with their threads. Its sync ends only after `written`, if that is due."""

    def __init__(self, *, is_awaited: bool, error: OSError | None) -> None:
        self.is_awaited, self.error = is_awaited, error
        self.steps: list[tuple[str, str]] = []
        self.is_told = threading.Event()
        self.ended = asyncio.get_running_loop().create_future()

    def _note(self, step: str) -> None:
        self.steps.append((step, threading.current_thread().name))

    def write(self):
        self._note("write")
        return self.sync, self.is_awaited

    def written(self) -> None:
        self._note("written")
        self.is_told.set()

    def sync(self) -> None:
        assert not self.is_awaited or self.is_told.wait(30)
        self._note("sync")
        if self.error is not None:
            raise self.error

    def done(self, error: BaseException | None) -> None:
        self._note("done")
        self.ended.set_result(error)


@pytest.mark.parametrize("error", [None, OSError(5, "broken")])
@pytest.mark.parametrize("is_awaited", [False, True])
@pytest.mark.parametrize("computes", [False, True])
async def test_the_writer_syncs_a_job_while_the_loop_goes_on(is_awaited, error, computes) -> None:
    disk, job = ThreadDisk("test"), Job(is_awaited=is_awaited, error=error)
    here = threading.current_thread().name
    job.computes = computes
    disk.write_then_sync(job)
    assert await job.ended is error
    early = [("written", here)] * is_awaited
    assert job.steps == [("write", "test-write"), *early, ("sync", "test-write"), ("done", here)]
    await disk.close()
    with pytest.raises(RuntimeError, match="closed"):
        disk.write_then_sync(job)


@pytest.mark.parametrize("hangs", [False, True])
async def test_the_loop_stands_back_for_a_write_that_computes_unless_it_hangs(hangs, monkeypatch):
    disk, job, freed = ThreadDisk("test"), Job(is_awaited=True, error=None), threading.Event()
    job.computes = True
    await disk.write(list)
    if hangs:
        disk.write(lambda: freed.wait(30))
    else:
        monkeypatch.setattr("logd.runtime.adapters.STAND_BACK_S", 30)
    disk.write_then_sync(job)
    assert job.steps == ([] if hangs else [("write", "test-write")])
    freed.set()
    await job.ended
    await disk.close()


async def test_what_is_recent_is_read_where_it_is_asked_for() -> None:
    disk = ThreadDisk("test")
    here = threading.current_thread()
    assert await disk.read(threading.current_thread, recent=True) is here
    assert await disk.read(threading.current_thread) is not here
    await disk.close()
