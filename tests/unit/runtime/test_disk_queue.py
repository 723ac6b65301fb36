"""Runs, the limit of a round, and what may pass a backlog."""

import asyncio

import pytest
from logd_wire import read_header
from logd_wire.errors import InvalidRecordError

from logd.runtime.writer.disk_operations import RUN_BATCHES_MAX, RUN_BYTES_MAX
from logd.runtime.writer.disk_queue import ROUND_BATCHES, ROUND_CALLS_MAX, SHORT_RUN_BATCHES
from tests.support.driver_bench import Bench, Target
from tests.support.kafka import batch
from tests.support.loops import settle


@pytest.fixture
async def bench():
    made = Bench()
    # Batches join only once a round has seen free space.
    await made.finish(made.append(Target(b"0")))
    yield made
    await made.spawn.cancel_all()


def flood(bench, target, count=4 * ROUND_BATCHES):
    return [bench.append(target) for _ in range(count)]


async def next_round(bench, after_ms=0):
    bench.now_ms += after_ms
    while bench.disk.syncs:
        bench.disk.finish_sync()
    await settle()


async def test_the_batches_of_a_log_are_written_in_runs(bench):
    logs, count = [Target(b"a"), Target(b"b")], RUN_BATCHES_MAX + 2
    answers = [bench.append(each) for _ in range(count) for each in logs]
    assert bench.driver.waiting == 2 * count
    await bench.finish(*answers)
    assert [each.log.runs for each in logs] == [[RUN_BATCHES_MAX, 2]] * 2
    assert [each.result() for each in answers[::2]] == list(range(count))
    assert bench.driver.waiting == 0


async def test_a_refused_batch_leaves_its_run(bench):
    target = Target(b"a")
    first, refused, last = (bench.append(target, each) for each in (b"x", b"refused", b"y"))
    await bench.finish(first, last)
    assert (first.result(), last.result(), target.log.runs) == (0, 1, [2])
    assert isinstance(refused.exception(), InvalidRecordError)


@pytest.mark.parametrize("between", ["call", "any call", "decision", "epoch", "large"])
async def test_other_work_ends_a_run(bench, between):
    target, entry = Target(b"a"), (b"x", read_header(batch(b"x")), -1, [].append, None)
    bench.append(target)
    {
        "call": lambda: bench.driver.call(int, target),
        "any call": lambda: bench.driver.call(int),
        "decision": lambda: bench.decide(target),
        "epoch": lambda: bench.driver.append(target, 1, entry, None),
        "large": lambda: bench.append(target, bytes(RUN_BYTES_MAX)),
    }[between]()
    await bench.finish(bench.append(target))
    assert set(target.log.runs) == {1}


async def test_a_round_takes_a_bounded_number_of_calls(bench):
    done, quiet = [], Target(b"quiet")
    calls = [
        bench.driver.call(lambda: done.append(None), target)
        for target in [Target(b"a")] * 2 * ROUND_CALLS_MAX
    ]
    written = bench.append(quiet)
    await settle()
    assert (len(done), quiet.log.written) == (ROUND_CALLS_MAX, 1)
    await bench.finish(written, *calls)


async def test_a_short_run_passes_the_backlog_of_other_logs(bench):
    busy, other, quiet = Target(b"a"), Target(b"b"), Target(b"c")
    answers = flood(bench, busy, 4 * ROUND_BATCHES + 1)
    answers += flood(bench, other, RUN_BATCHES_MAX + 1) + flood(bench, quiet, SHORT_RUN_BATCHES)
    await settle()
    written = [each.log.written for each in (busy, other, quiet)]
    assert written == [ROUND_BATCHES, 0, SHORT_RUN_BATCHES]
    assert bench.driver.waiting == len(answers) - sum(written)
    await bench.finish(*answers)
    in_order = [at for each in (busy, other, quiet) for at in range(each.log.written)]
    assert await asyncio.gather(*answers) == in_order


@pytest.mark.parametrize("work", ["own", "any", "apart"])
async def test_a_short_run_passes_no_work_on_its_log(bench, work):
    quiet = Target(b"q")
    if work == "apart":
        bench.driver.call(int, quiet, apart=True)
    flood(bench, Target(b"a"))
    if work != "apart":
        bench.driver.call(int, quiet if work == "own" else None)
    answer = bench.append(quiet)
    await settle()
    assert quiet.log.written == 0
    await bench.finish(answer)


async def test_short_runs_do_not_starve_a_backlog(bench):
    busy = Target(b"a")
    flood(bench, busy)
    for rounds in range(1, 5):
        for _ in range(2 * ROUND_BATCHES):
            bench.append(Target(b"q"))
        await next_round(bench)
        assert busy.log.written == rounds * ROUND_BATCHES


async def test_rounds_grow_while_the_disk_is_slow(bench):
    busy = Target(b"a")
    flood(bench, busy, 5_000)
    await settle()
    await next_round(bench, after_ms=20)
    written = busy.log.written
    assert written - ROUND_BATCHES >= 20 * 100, "100 000 batches a second"
    await next_round(bench, after_ms=2)
    assert busy.log.written == written + ROUND_BATCHES
