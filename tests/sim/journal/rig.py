"""The real writer, journal and logs of a data directory, on virtual time and files in memory.

Every record has a value of its own. The rig knows which were acknowledged and which were removed,
and `check` holds the logs against that.
"""

from __future__ import annotations

import asyncio
import functools
import json
import random
from dataclasses import dataclass, field, replace
from functools import partial

from logd_wire import read_header, stamp
from logd_wire.errors import LogdError

from logd.runtime.adapters import TaskSpawn
from logd.runtime.writer.disk_driver import LEDGER_DELAY_MS, DiskDriver
from logd.runtime.writer.journal_checkpoints import replay_journal
from logd.storage import (
    MARKER_BYTES,
    DataDirectory,
    HandleBudget,
    HandleCache,
    Journal,
    Ledger,
    MemoryFiles,
    forget_partition,
    open_partition,
    read_all,
)
from logd.testing.clock import SimClock
from logd.testing.disk import SimDisk
from logd.testing.loop import VirtualLoop
from logd.testing.rng import SimRng
from tests.support.driver_bench import Target, append, append_copied
from tests.unit.storage.compaction_kit import batch_of, clean_once, rows
from tests.unit.storage.kit import CONFIG, NOW_MS

A, B, C = ((bytes([number + 1]) * 16, number) for number in range(3))
LOG_CONFIG = replace(CONFIG, segment_bytes=1 << 20, segment_ms=1 << 50)
#: Each of its two files takes three frames with one small batch.
TINY = 1_000
#: A value for which a log is synced directly.
LARGE = 40_000


def on_virtual_time(test):
    """Run an async test on a loop of its own."""

    @functools.wraps(test)
    def run(*arguments, **named):
        loop = VirtualLoop()
        try:
            loop.run(test(*arguments, **named), limit_s=3_600)
        finally:
            loop.finish()
        assert loop.failures == []

    return run


@dataclass
class Promises:
    """`kept`: the log and offset of each value that must be there. `gone`: values that must not."""

    kept: dict = field(default_factory=dict)
    gone: set = field(default_factory=set)

    def copy(self):
        return Promises(dict(self.kept), set(self.gone))


class Rig:
    """A process that can be started again on the same files."""

    def __init__(self, files=None, *, keys=(A, B), journal_bytes=8_192, open_max=1_024, seed=0):
        self.files = files or MemoryFiles()
        self.keys = list(keys)
        self.journal_bytes = journal_bytes
        self.open_max = open_max
        self.free_bytes_min = 0
        self.rng = SimRng(f"journal/{seed}")
        self.promises = Promises()
        #: A checkpoint begins only while this is set.
        self.checkpoints = asyncio.Event()
        self.checkpoints.set()
        self._removed = set()
        self._values = 0

    # --- the process -------------------------------------------------------------------------

    async def start(self):
        loop, files = asyncio.get_running_loop(), self.files
        self.fatal = []
        self._disk, self._tasks = SimDisk(loop, self.rng), TaskSpawn(self.fatal.append)
        self.directory = DataDirectory.open_or_create(
            files, node_id=1, cluster_id=None, new_ids=lambda: bytes(16)
        )
        self.ledger = Ledger.open(files, "ledger")
        await replay_journal(self.directory, self.ledger, self._disk, NOW_MS)
        self.marker = self.rng.randbytes(MARKER_BYTES)
        self.journal = Journal(
            self.directory, self.ledger, bytes_max=self.journal_bytes, marker=self.marker
        )
        self.driver = DiskDriver(
            disk=self._disk,
            ledger=self.ledger,
            clock=SimClock(loop),
            free_bytes=files.free_bytes,
            free_bytes_min=self.free_bytes_min,
            handles=HandleBudget(self.open_max),
            on_fatal=self.fatal.append,
            journal=self.journal,
        )
        self.driver.start(self._spawn, "disk")
        self.targets, self._written, self._ends = {}, {}, {}
        for key in self.keys:
            self.open(key)
        return self

    def _spawn(self, work, name):
        async def when_allowed():
            try:
                await self.checkpoints.wait()
                await work
            finally:
                work.close()

        task = self._tasks(when_allowed() if name == "journal checkpoint" else work, name)
        # So that the loop ends it, and not the collector of garbage.
        asyncio.get_running_loop().adopt(task, self)
        return task

    def open(self, key):
        target = self.targets.setdefault(key, Target(b"x"))
        handles = HandleCache(self.files, budget=self.driver.handles)
        target.key, target.checks_records = key, False
        target.tail = target.tail or self.driver.new_tail(target)
        target.log = open_partition(
            self.directory, self.ledger, key, LOG_CONFIG, now_ms=NOW_MS, handles=handles
        )
        view = target.log.view
        self._written[key] = {} if view.damage else self.read(key)
        self._ends[key] = view.written_end_offset
        self.driver.note_durable(target)

    async def stop(self):
        """Stop cleanly, in the order of a node."""
        call, targets = self.driver.call, self.targets.values()
        await asyncio.gather(*(call(lambda: None, each, sync=True) for each in targets))
        await self.driver.empty_journal()
        await asyncio.gather(*(call(partial(each.log.close, clean=True)) for each in targets))
        await self.driver.close()
        self.journal.close(clean=True)
        self.ledger.close()
        self.directory.close(clean=True)

    async def kill(self):
        self._disk.kill()
        await self._tasks.cancel_all()
        self.files.kill()

    async def lose_power(self):
        """End the process, and lose all that was not synced."""
        await self.kill()
        self.files.crash(_NothingSurvives())

    async def survive_power_loss(self):
        await self.lose_power()
        await self.start()
        self.check()

    # --- what is done to logs ----------------------------------------------------------------

    def _new_value(self, key, size=0):
        self._values += 1
        value = (b"%05d" % self._values).ljust(size, b".")
        offset, self._ends[key] = self._ends[key], self._ends[key] + 1
        self._written[key][offset] = value
        return offset, value

    def _promise(self, key, offset, value):
        if self.targets[key].sync_before_ack and value not in self._removed:
            self.promises.kept[value] = (key, offset)

    def send(self, key, size=0, *, suffix=b""):
        """Queue one record; the result is done with its acknowledgement."""
        offset, value = self._new_value(key, size)
        value = self._written[key][offset] = value + suffix
        batch = batch_of([(b"k", value)])
        answer = append(self.driver, self.targets[key], batch, read_header(batch))

        async def acknowledged():
            try:
                assert (await answer).base_offset == offset
            except LogdError:
                self._ends[key] = min(self._ends[key], offset)
                raise
            self._promise(key, offset, value)

        return asyncio.ensure_future(acknowledged())

    async def append(self, *keys, size=0, rounds=1):
        """A record for each of `keys` in every round."""
        for _ in range(rounds):
            await asyncio.gather(*[self.send(key, size) for key in keys])

    async def copy(self, key, *, from_offset=None):
        """Copy one record as a follower; its batch begins at `from_offset`."""
        offset, value = self._new_value(key)
        base = offset if from_offset is None else from_offset
        batch = batch_of([(b"k", b"below the start")] * (offset - base) + [(b"k", value)])
        await append_copied(self.driver, self.targets[key], stamp(batch, base, 0), -1)
        self._promise(key, offset, value)

    def _give_up(self, key, offsets):
        """From now on these records may be missing."""
        values = {self._written[key].pop(at) for at in offsets if at in self._written[key]}
        self._removed |= values
        for value in values:
            self.promises.kept.pop(value, None)
        return values

    def truncate(self, key, offset):
        values = self._give_up(key, range(offset, self._ends[key]))
        self._ends[key] = offset
        answer = self.driver.truncate(self.targets[key], offset)

        async def done():
            await answer
            self.promises.gone |= values

        return asyncio.ensure_future(done())

    async def _remove_below(self, key, offset, work):
        values, target = self._give_up(key, range(offset)), self.targets[key]
        await self.driver.call(work, target, sync=True)
        self.promises.gone |= values

    async def trim(self, key, offset):
        await self._remove_below(key, offset, partial(self.log(key).trim, offset))

    async def expire(self, key):
        """Let retention delete all segments, and unlink them."""
        log, end = self.log(key), self._ends[key]

        def work():
            log.reconfigure(replace(LOG_CONFIG, retention_records=0, file_delete_delay_ms=0))
            log.enforce_retention(NOW_MS, end)
            log.unlink_deleted(NOW_MS)
            log.unlink_deleted(NOW_MS)

        await self._remove_below(key, end, work)

    async def roll(self, key):
        await self.driver.call(self.log(key).roll, self.targets[key], sync=True)

    async def compact(self, key):
        """All records have one key, so the last one stays."""
        log = self.log(key)
        await self.roll(key)
        await self.let_the_ledger_follow()

        def work():
            log.reconfigure(replace(LOG_CONFIG, compacts=True))
            self._values += 1
            assert clean_once(self.files, log, tag=str(self._values))

        await self._remove_below(key, self._ends[key] - 1, work)

    async def delete(self, key, *, comes_back=True):
        target = self.targets[key]
        values = self._give_up(key, range(self._ends[key]))
        await self.driver.call(partial(target.log.close, clean=False), target, sync=True)

        def forget():
            path = forget_partition(self.directory, self.ledger, key, self.journal)
            self.directory.unlink_deleted_log(path)

        await self.driver.call(forget)
        self.promises.gone |= values
        if comes_back:
            self.open(key)
        else:
            del self.targets[key]
            self.keys.remove(key)

    async def let_the_ledger_follow(self):
        await asyncio.sleep(4 * LEDGER_DELAY_MS / 1000)

    # --- looking -----------------------------------------------------------------------------

    def log(self, key):
        return self.targets[key].log

    def end(self, key):
        return self._ends[key]

    def read(self, key):
        return {offset: value for offset, _, value in rows(self.log(key).view)}

    def segment(self, key, base=0):
        return f"{self.directory.partition_path(key)}/{base:020d}.log"

    def note_syncs(self):
        """Return a list that gets the path of every file that is synced from now on."""
        paths = []
        self.files.before = lambda operation, path: operation == "sync" and paths.append(path)
        return paths

    def check(self):
        """Return the log and offset of every value."""
        found = {}
        for key in self.keys:
            assert not self.log(key).view.damage
            found |= {value: (key, offset) for offset, value in self.read(key).items()}
        lost = {value[:5]: at for value, at in self.promises.kept.items() if found.get(value) != at}
        assert not lost, f"acknowledged and lost: {lost}"
        back = sorted(value[:5] for value in self.promises.gone & found.keys())
        assert not back, f"removed and back: {back}"
        return found


class _NothingSurvives(random.Random):
    def random(self):
        return 0.99


async def warm(**options):
    """A rig with one journaled record in each log, of which the ledger knows."""
    rig = await Rig(**options).start()
    await rig.append(*rig.keys)
    await rig.let_the_ledger_follow()
    return rig


def journal_files(files):
    names = files.list_dir("journal") if files.exists("journal") else ()
    return [f"journal/{entry.name}" for entry in names]


def format_of(files):
    return json.loads(read_all(files, "meta.json"))["format_version"]
