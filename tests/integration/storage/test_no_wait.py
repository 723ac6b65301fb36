"""A read on the event loop takes what is in memory, and leaves the rest to a thread."""

import errno
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from logd.runtime.adapters import ThreadDisk
from logd.storage import MemoryFiles, RealFiles
from logd.storage.no_wait import WouldWait, without_waiting
from tests.support.needs import need_linux
from tests.unit.storage import kit


def reading(log, offset):
    return partial(log.view.read, offset, bytes_max=1, limit_offset=log.view.written_end_offset)


@pytest.mark.parametrize("cached", ["all", "a part", errno.EAGAIN, errno.EOPNOTSUPP])
async def test_only_cached_pages_are_read_on_the_loop(tmp_path, monkeypatch, cached):
    need_linux("RWF_NOWAIT")

    def preadv(descriptor, buffers, position, flags):
        assert flags == os.RWF_NOWAIT
        if isinstance(cached, int):
            raise OSError(cached, os.strerror(cached))
        return real(descriptor, [buffers[0][: None if cached == "all" else 9]], position)

    real, disk, log = os.preadv, ThreadDisk("test"), kit.create(RealFiles(tmp_path))
    (stored,) = kit.fill(log, 1)
    monkeypatch.setattr(os, "preadv", preadv)
    # A Python that is built for an old C library, as conda-forge's is, lacks the flag.
    monkeypatch.setattr(os, "RWF_NOWAIT", 8, raising=False)
    read = disk.read(lambda: (reading(log, 0)(), threading.current_thread().name), recent=True)
    found, thread = await read
    await disk.close()
    assert (found.records, log.view.damage) == (stored.data, ())
    assert (thread == "test-read") == (cached != "all")


def test_the_loop_opens_no_file_and_waits_for_no_thread_that_does():
    files, opening, opened = MemoryFiles(), threading.Event(), threading.Event()
    log = kit.create(files)
    first, *_, last = kit.fill(log, 500)
    assert without_waiting(reading(log, last.next_offset - 1)).records == last.data
    with pytest.raises(WouldWait):
        without_waiting(reading(log, 0))

    def hang(*_):
        opening.set()
        assert opened.wait(30)

    files.before = hang
    with ThreadPoolExecutor(1) as pool:
        slow = pool.submit(reading(log, 0))
        assert opening.wait(30)
        with pytest.raises(WouldWait):
            without_waiting(reading(log, last.next_offset - 1))
        opened.set()
        assert slow.result().records == first.data
    assert without_waiting(reading(log, 0)).records == first.data
