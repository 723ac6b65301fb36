"""Planned writes on real files and threads."""

from __future__ import annotations

import asyncio
import errno
import os
import sys
import threading
from types import SimpleNamespace

import pytest

from logd.platform.write_thread import HAS_WRITE_THREAD
from logd.runtime.adapters import ThreadDisk
from logd.runtime.write_list import WriteList
from logd.storage import Frame, PlannedWrite, RealFiles, read_all


class Rig:
    """A list with a write for each of the files `a` and `b`, and a frame for `journal`."""

    def __init__(self, root):
        self.synced = []
        self.disk = ThreadDisk("test")
        self.files = files = RealFiles(root, synced=lambda path, _: self.synced.append(path))
        opened = [files.open(name, create=True) for name in "ab"]
        self.writes = [PlannedWrite(each, b"run", 1, lambda: None) for each in opened]
        self.journal = SimpleNamespace(file=files.open("journal", create=True), position=2, size=17)
        self.frame = Frame(SimpleNamespace(sequence=0), self.journal, b"frame" + b"end mark")

    def start(self):
        ended = asyncio.get_running_loop().create_future()
        job = WriteList(self.writes, self.frame, lambda _, error: ended.set_result(error))
        self.disk.write_then_sync(job)
        return ended

    def contents(self):
        return [read_all(self.files, name) for name in ("a", "b", "journal")]


@pytest.fixture
async def rig(tmp_path):
    made = Rig(tmp_path)
    yield made
    await made.disk.close()


async def test_a_list_is_written_and_synced_without_the_python_writer(rig):
    before = set(threading.enumerate())
    assert await rig.start() is None
    assert rig.contents() == [b"\0run", b"\0run", b"\0\0frameend mark"]
    assert (rig.synced, rig.frame.done, rig.journal.position) == (["journal"], True, 7)
    (thread,) = set(threading.enumerate()) - before
    assert thread.name == ("test-lists" if HAS_WRITE_THREAD else "test-write")
    await rig.disk.close()
    assert not thread.is_alive()


async def test_a_write_that_fails_keeps_its_error_to_itself(rig):
    rig.writes[0].file.close()
    assert await rig.start() is None
    with pytest.raises(OSError) as raised:
        rig.writes[0].finish()
    assert (raised.value.errno, raised.value.filename) == (errno.EBADF, "a")
    assert rig.writes[1].finish()
    assert (rig.contents(), rig.frame.done) == ([b"", b"\0run", b"\0\0frameend mark"], True)


# On Linux, the null device takes writes and refuses a sync.
@pytest.mark.parametrize(
    "mode", [os.O_RDONLY, os.O_WRONLY] if sys.platform == "linux" else [os.O_RDONLY]
)
async def test_a_frame_whose_write_or_sync_fails_is_not_done(rig, mode):
    null = os.open(os.devnull, mode)
    os.dup2(null, rig.journal.file.fd)
    os.close(null)
    assert (await rig.start()).filename == "journal"
    assert (rig.synced, rig.frame.done) == ([], False)


async def test_later_work_and_closing_wait_for_a_list(rig):
    rig.start()
    later = rig.disk.write(lambda: rig.frame.done)
    await rig.disk.close()
    assert await later


async def test_a_list_waits_for_earlier_work(rig):
    freed = threading.Event()
    earlier = rig.disk.write(lambda: freed.wait(30) and rig.contents())
    ended = rig.start()
    freed.set()
    assert (await earlier, await ended) == ([b""] * 3, None)
