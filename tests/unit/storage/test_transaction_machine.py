"""Stable end and aborted transactions against a list, through restarts, cuts and compaction."""

from __future__ import annotations

import random
from dataclasses import replace
from typing import NamedTuple

from hypothesis import given, settings
from hypothesis import strategies as st

from logd.storage import MemoryFiles, aborted, append_copied, create_log
from tests.support.samples import examples
from tests.unit.storage.compaction_kit import COMPACT, HOUR_MS, names, plan_of, put, roll, steps_of
from tests.unit.storage.kit import DIRECTORY, NOW_MS, read_from, reopen, sync, write_point
from tests.unit.storage.transaction_kit import committed, end, send

#: Fewer ids than producers, so that some are forgotten.
CONFIG = replace(COMPACT, producer_ids_max=2)
PRODUCERS = (1, 2, 3)
PLAIN = -1


class Entry(NamedTuple):
    """One offset: a record, or a marker if `commit` is not None."""

    producer_id: int
    epoch: int = 0
    key: bytes = b""
    commit: bool | None = None


class Span(NamedTuple):
    """A transaction: the offsets of its records, and of its marker if it has one."""

    producer_id: int
    offsets: list[int]
    marker: int | None = None
    commit: bool = False


def spans(entries):
    ended, running = [], {}
    for offset, (producer_id, _, _, commit) in enumerate(entries):
        if commit is None and producer_id != PLAIN:
            running.setdefault(producer_id, Span(producer_id, [])).offsets.append(offset)
        elif producer_id in running:
            ended.append(running.pop(producer_id)._replace(marker=offset, commit=commit))
    return [*ended, *running.values()]


def stable_end(entries, high_watermark):
    firsts = (each.offsets[0] for each in spans(entries[:high_watermark]) if each.marker is None)
    return min(firsts, default=high_watermark)


class History:
    """A log, and `entries`: all that it was given and has not lost, compacted or not."""

    def __init__(self, rng, *, compacts):
        self.rng, self.compacts = rng, compacts
        self.files = MemoryFiles()
        self.log = create_log(self.files, DIRECTORY, CONFIG)
        self.entries = []
        self.ledger = self.high_watermark = 0
        self.now_ms = NOW_MS
        self.has_started_anew = False

    def _next(self, producer_id):
        """The epoch and sequence that follow."""
        own = [each for each in self.entries if each.producer_id == producer_id]
        epoch = own[-1].epoch if own else 0
        return epoch, sum(each.epoch == epoch and each.commit is None for each in own)

    def send(self):
        producer_id, key = self.rng.choice(PRODUCERS), self.rng.choice([b"a", b"b", b"c"])
        epoch, sequence = self._next(producer_id)
        offset = send(self.log, producer_id, (key, b"v"), epoch=epoch, sequence=sequence)
        assert offset == len(self.entries)
        self.entries.append(Entry(producer_id, epoch, key))

    def put(self):
        put(self.log, (b"a", b"v"))
        self.entries.append(Entry(PLAIN, key=b"a"))

    def end(self):
        """Also where nothing is open, and in both versions of the protocol."""
        producer_id, commit = self.rng.choice(PRODUCERS), self.rng.random() < 0.5
        epoch = self._next(producer_id)[0] + self.rng.randrange(2)
        end(self.log, producer_id, commit=commit, epoch=epoch)
        self.entries.append(Entry(producer_id, epoch, commit=commit))

    def commit(self):
        sync(self.log)
        self.high_watermark = self.rng.randint(self.high_watermark, len(self.entries))
        self.ledger = self.rng.randint(max(self.ledger, self.high_watermark), len(self.entries))

    def roll(self):
        roll(self.log)

    def point(self):
        write_point(self.log)

    def cut(self):
        offset = self.rng.randint(self.high_watermark, len(self.entries))
        self.ledger = min(self.ledger, offset)
        assert self.log.truncate(offset) == offset
        del self.entries[offset:]

    def restart(self):
        is_clean, durable_end = self.rng.random() < 0.4, self.log.durable_end
        if is_clean:
            self.log.close(clean=True)
        if self.rng.random() < 0.5:
            self.files.crash(self.rng)
        else:
            self.files.kill()
        for name in names(self.files):
            if name.endswith((".aborted", ".digest", ".producers")) and self.rng.random() < 0.15:
                self.files.unlink(f"{DIRECTORY}/{name}")
        self.log = reopen(self.files, durable_end=self.ledger, clean=is_clean, config=CONFIG)
        assert self.log.written_end >= durable_end
        del self.entries[self.log.written_end :]

    def copy(self):
        """A new replica takes this one's place."""
        batches = b"".join(each.data for each in read_from(self.log.view, 0))
        forgotten_end, self.files = self.log.cleaning.state.forgotten_end, MemoryFiles()
        self.log = create_log(self.files, DIRECTORY, CONFIG)
        self.log.cleaning.forget_below(forgotten_end)
        append_copied(self.log, batches, append_ms=NOW_MS)
        sync(self.log)

    def clean(self):
        """A pass, which may stop after any of its files."""
        self.now_ms += HOUR_MS
        plan = plan_of(
            self.log, now_ms=self.now_ms, limit=self.high_watermark, tag=str(self.now_ms)
        )
        if plan is None:
            return
        for step in steps_of(self.files, plan):
            assert self.log.cleaning.install(step)
            if step.file:
                self.check()
                if self.rng.random() < 0.2:
                    return

    def check(self):
        log, entries, found = self.log, self.entries, spans(self.entries)
        assert [(each.producer_id, each.first_offset) for each in log.transactions.all()] == [
            (each.producer_id, each.offsets[0]) for each in found if each.marker is None
        ]
        markers = [at for at, each in enumerate(entries) if each.commit is not None]
        for mark in {self.high_watermark, self.rng.randint(self.high_watermark, len(entries))}:
            may_be_unknown = mark <= max(markers, default=-1) and self.has_started_anew
            known = log.stable_end(mark)
            assert known == stable_end(entries, mark) or (known is None and may_be_unknown)
        until = self.rng.randint(0, stable_end(entries, len(entries)))
        self._check_read(found, self.rng.randint(0, until), until)

    def _check_read(self, found, start, until):
        hidden = {at for each in found if not each.commit for at in each.offsets}
        visible = [
            (at, each.key, b"v")
            for at, each in enumerate(self.entries)
            if each.commit is None and at not in hidden
        ]
        expected = [each for each in visible if start <= each[0] < until]
        shown = committed(self.log.view, start, until)
        if self.compacts:
            stable = stable_end(self.entries, self.high_watermark)
            newest = {key: at for at, key, _ in visible if at < stable}
            needed = [each for each in expected if each[0] >= newest.get(each[1], 0)]
            assert set(needed) <= set(shown) <= set(expected)
            return
        assert shown == expected
        assert self.log.view.aborted(start, until) == [
            (each.producer_id, each.offsets[0], each.marker)
            for each in found
            if each.marker is not None and not each.commit
            if each.marker >= start and each.offsets[0] < until
        ]


WEIGHTS = {"send": 8, "end": 8, "put": 1, "commit": 4, "roll": 2, "cut": 1, "restart": 2, "copy": 1}


@settings(max_examples=examples(25))
@given(seed=st.integers(0, 2**32), compacts=st.booleans())
def test_a_log_agrees_with_the_list_of_what_it_was_given(seed, compacts):
    rng = random.Random(seed)
    history, weights = (
        History(rng, compacts=compacts),
        WEIGHTS | {"point": 4, "clean": 4 * compacts},
    )
    for step in rng.choices(list(weights), list(weights.values()), k=80):
        history.has_started_anew |= step in ("cut", "restart")
        getattr(history, step)()
        history.check()


@settings(max_examples=examples(20))
@given(seed=st.integers(0, 2**32), count=st.integers(0, 1_000))
def test_the_search_skips_no_entry_that_overlaps(seed, count):
    """Most transactions are short; some span many others."""
    rng = random.Random(seed)
    markers = range(1, 2 * count, 2)
    firsts = [rng.randrange(at) if rng.random() < 0.02 else at - 1 for at in markers]
    stable_ends, least = [], 2 * count
    for first in reversed(firsts):
        stable_ends.insert(0, least)
        least = min(least, first)
    index = aborted.AbortedIndex()
    for entry in zip(range(count), firsts, markers, stable_ends, strict=True):
        index.add(*entry)
    index = aborted.AbortedIndex(index.encode())
    for _ in range(10):
        start = rng.randint(0, 2 * count)
        until, found = start + rng.randint(1, 200), []
        is_final = index.collect(start, until, found)
        entries = zip(range(count), firsts, markers, strict=True)
        assert found == [each for each in entries if each[2] >= start and each[1] < until]
        assert is_final == (count > 0 and until <= 2 * count)
