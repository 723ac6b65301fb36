"""Histories of several logs, with a crash before every file operation that changes something.

After each, a start finds every acknowledged record, none that was removed, and no damage.
"""

from __future__ import annotations

import asyncio
import pickle
import random

import pytest

from tests.sim.journal.rig import (
    LARGE,
    TINY,
    A,
    B,
    C,
    Rig,
    format_of,
    journal_files,
    on_virtual_time,
)
from tests.support.samples import long_case, sampled

READING = ("open", "pread", "size", "list_dir")
HISTORIES = []


def history(function):
    HISTORIES.append(function)
    return function


@history
async def appends(rig):
    await rig.append(A, B, A)
    await rig.let_the_ledger_follow()
    await rig.append(B, size=LARGE)
    await rig.append(A, B)
    await rig.copy(A)


@history
async def appends_that_followers_await(rig):
    rig.targets[A].has_followers = True
    await rig.append(A, B, rounds=3)
    await rig.driver.empty_journal()


@history
async def a_roll_inside_of_a_round(rig):
    await rig.append(A)
    first = rig.send(A)
    await asyncio.gather(first, rig.driver.call(rig.log(A).roll), rig.send(A))
    await rig.append(A)


@history
async def a_roll_that_nobody_has_synced(rig):
    await rig.append(A)
    await rig.driver.call(rig.log(A).roll)
    await rig.append(A, rounds=2)


@history
async def a_truncation(rig):
    await rig.append(A, B, rounds=3)
    await rig.let_the_ledger_follow()
    await rig.truncate(A, 1)
    await rig.append(A, B)
    await rig.truncate(A, 1)
    await rig.append(A, size=LARGE)


@history
async def a_truncation_between_the_appends_of_a_round(rig):
    await rig.append(A, B, rounds=2)
    await asyncio.gather(rig.send(A), rig.send(B), rig.truncate(A, 1), rig.send(A))


@history
async def a_truncation_of_both_files_of_the_journal(rig):
    rig.checkpoints.clear()
    await rig.append(A, B, rounds=2)
    await rig.driver.call(rig.journal.seal)
    await rig.append(A, rounds=2)
    await rig.truncate(A, 1)
    rig.checkpoints.set()
    await rig.let_the_ledger_follow()
    await rig.driver.call(rig.ledger._rewrite)


@history
async def a_truncation_of_the_sealed_file(rig):
    rig.checkpoints.clear()
    await rig.append(A, B, rounds=2)
    await rig.driver.call(rig.journal.seal)
    await rig.truncate(A, 1)


@history
async def a_replica_that_comes_back(rig):
    await rig.append(A, B, rounds=2)
    await rig.delete(A)
    await rig.append(A, B)


@history
async def a_recreated_topic(rig):
    await rig.append(A, B, rounds=2)
    await rig.delete(A, comes_back=False)
    rig.keys.append(C)
    rig.open(C)
    await rig.append(C, B)


@history
async def a_trim(rig):
    await rig.append(A, B, rounds=2)
    await rig.trim(A, 1)
    await rig.trim(B, 2)
    await rig.append(A, B)
    await rig.driver.empty_journal()


@history
async def retention(rig):
    await rig.append(A, B, rounds=2)
    await rig.expire(A)
    await rig.append(A, B)
    await rig.driver.empty_journal()


@history
async def a_swap_of_the_cleaner(rig):
    await rig.append(A, B, rounds=3)
    await rig.compact(A)
    await rig.append(A, B)


@history
async def a_copy_that_begins_inside_of_a_batch(rig):
    await rig.append(A, B, rounds=2)
    await rig.trim(A, 2)
    await rig.copy(A, from_offset=0)
    await rig.copy(A)


@history
async def lazy_and_synced_logs(rig):
    rig.targets[A].sync_before_ack = False
    await rig.append(A, B, rounds=2)
    rig.targets[A].sync_before_ack = True
    await rig.append(A, B, rounds=2)


@history
async def a_journal_that_fills(rig):
    rig.checkpoints.clear()
    await rig.append(A, B, size=1_200, rounds=3)
    rig.checkpoints.set()
    await rig.append(A, B, size=1_200, rounds=3)


@history
async def a_replay(rig):
    rig.checkpoints.clear()
    await rig.append(A, B, rounds=2)
    await rig.driver.call(rig.journal.seal)
    await rig.append(A, B)
    await rig.truncate(B, 1)
    await rig.append(B)
    await rig.survive_power_loss()
    await rig.append(A, B)


@history
async def a_clean_stop(rig):
    await rig.append(A, B, rounds=2)
    await rig.truncate(A, 1)
    await rig.append(A)
    await rig.stop()


class Crashes:
    """The files and the promises of a rig at every moment at which it could crash."""

    def __init__(self, rig):
        self._rig = rig
        self._moments = []
        rig.files.before = self._note

    def _note(self, operation, path):
        if operation not in READING:
            rig = self._rig
            rig.files.before = None
            state = pickle.dumps(rig.files), tuple(rig.keys), rig.promises.copy()
            self._moments.append((f"{operation} {path}", *state))
            rig.files.before = self._note

    async def try_all(self, *, thorough, seed=0):
        """Not `thorough`: the kinds of crashes take turns, except at the end."""
        self._note("the end", "")
        kinds = [_all_unsynced_is_lost, _killed, _power_loss, _killed_and_then_a_power_loss]
        for number, (where, files, keys, promises) in enumerate(self._moments):
            some = [kinds[number % len(kinds)]]
            if thorough or number == len(self._moments) - 1:
                some = kinds + [_power_loss] * 3
            for attempt, kind in enumerate(some):
                rig = Rig(pickle.loads(files), keys=keys)
                rig.promises = promises
                try:
                    await kind(rig, random.Random(f"{seed}/{number}/{attempt}"))
                    await _start_and_check(rig)
                except AssertionError as error:
                    error.add_note(f"{kind.__name__} before operation {number}: {where}")
                    raise


async def _start_and_check(rig):
    if journal_files(rig.files):
        assert format_of(rig.files) == 2, "an earlier release would open it"
    await rig.start()
    found = rig.check()
    assert (format_of(rig.files), journal_files(rig.files)) == (1, [])
    await rig.kill()
    return found


async def _all_unsynced_is_lost(rig, _):
    rig.files = rig.files.synced()


async def _killed(rig, _):
    rig.files.kill()


async def _power_loss(rig, rng):
    rig.files.crash(rng)


async def _killed_and_then_a_power_loss(rig, _):
    """What the first start has served is as good as acknowledged."""
    rig.files.kill()
    served = await _start_and_check(rig)
    rig.promises = rig.promises.copy()
    rig.promises.kept |= served
    rig.files = rig.files.synced()


async def _started(**options):
    """A rig whose logs have begun their epoch."""
    rig = await Rig(**options).start()
    for key in rig.keys:
        await rig.driver.call(lambda key=key: rig.log(key).begin_epoch(0))
    return rig


@pytest.mark.parametrize("thorough", [False, long_case(True)], ids=["sample", "all"])
@pytest.mark.parametrize("happen", HISTORIES, ids=lambda each: each.__name__)
@on_virtual_time
async def test_a_crash_at_any_moment(happen, thorough):
    rig = await _started()
    crashes = Crashes(rig)
    await happen(rig)
    assert rig.fatal == [] and rig.promises.kept
    await crashes.try_all(thorough=thorough)


async def _act_at_random(rig, key, rng):
    for _ in range(12):
        start, end = rig.log(key).start_offset, rig.end(key)
        match rng.choice(["truncate", "trim", "delete", "roll", "large", "copy", *["small"] * 8]):
            case "truncate":
                await rig.truncate(key, rng.randint(start, end))
            case "trim":
                await rig.trim(key, rng.randint(start, end))
            case "delete":
                await rig.delete(key)
            case "roll":
                await rig.roll(key)
            case "large":
                await rig.append(key, size=LARGE)
            case "copy":
                await rig.copy(key)
            case "small":
                await rig.append(*[key] * rng.randint(1, 3))
        await asyncio.sleep(rng.choice((0, 0, 0.001, 0.06)))


@pytest.mark.essential
@pytest.mark.parametrize("seed", sampled(range(40), first=1))
@on_virtual_time
async def test_random_histories_of_three_logs_side_by_side(seed):
    rng = random.Random(seed)
    sizes = {"journal_bytes": rng.choice((TINY, 3 * TINY)), "open_max": rng.choice((2, 8, 1_024))}
    rig = await _started(keys=(A, B, C), seed=seed, **sizes)
    crashes = Crashes(rig)
    await asyncio.gather(*(_act_at_random(rig, key, rng) for key in rig.keys))
    assert rig.fatal == []
    rig.check()
    await crashes.try_all(thorough=False, seed=seed)
