"""The writer's rounds: what is answered when, and what happens when the disk says no."""

from __future__ import annotations

import asyncio
import errno
from types import SimpleNamespace
from typing import Any

import pytest
from logd_wire.errors import (
    OutcomeUnknownError,
    StorageFailedError,
    StorageFullError,
)

from logd.runtime.writer.control_types import QUEUE_TURN, ControlType
from logd.runtime.writer.disk_driver import LEDGER_DELAY_MS
from logd.runtime.writer.disk_rounds import SYNC_GROUPS_MAX
from logd.runtime.writer.work_apart import CALLS_MAX
from tests.support.driver_bench import Bench, Target
from tests.support.loops import settle


@pytest.fixture
async def bench() -> Any:
    made = Bench()
    yield made
    await made.spawn.cancel_all()


async def test_nothing_is_answered_before_its_sync(bench: Bench) -> None:
    target = Target(b"a")
    answer = bench.append(target)
    await settle()
    assert target.log.written == 1
    assert not answer.done()
    bench.disk.finish_sync()
    assert await answer == 0
    assert target.durable_when_answered == [1]


async def test_sizes_are_told_with_the_answers(bench: Bench) -> None:
    target = Target(b"a")
    answers = [bench.append(target, b"x" * 10), bench.append(target, b"x" * 5)]
    await settle()
    bench.disk.finish_sync()
    assert [await answer for answer in answers] == [0, 1]
    assert target.answered_bytes == 15


async def test_it_is_busy_as_long_as_a_round_lasts(bench: Bench) -> None:
    target = Target(b"a")
    assert (bench.driver.busy_ms, bench.driver.waiting) == (0, 0)
    first = bench.append(target)
    assert bench.driver.waiting == 1
    await settle()
    second = bench.append(target)
    bench.now_ms += 70
    assert (bench.driver.busy_ms, bench.driver.waiting) == (70, 1)
    bench.disk.finish_sync()
    await first
    await settle()
    # The next round began when the first had ended.
    assert (bench.driver.busy_ms, bench.driver.waiting) == (0, 0)
    bench.now_ms += 5
    assert bench.driver.busy_ms == 5
    bench.disk.finish_sync()
    await second
    bench.now_ms += 1_000
    assert bench.driver.busy_ms == 0


async def test_what_queues_up_shares_one_sync(bench: Bench) -> None:
    target = Target(b"a")
    first = bench.append(target)
    await settle()
    others = [bench.append(target) for _ in range(10)]
    bench.disk.finish_sync()
    await first
    await settle()
    assert len(bench.disk.syncs) == 1
    bench.disk.finish_sync()
    assert await asyncio.gather(*others) == list(range(1, 11))
    assert target.log.synced == [1, 11]


async def test_each_partition_is_answered_by_its_own_sync(bench: Bench) -> None:
    slow, quick = Target(b"s"), Target(b"q")
    waiting = bench.append(slow), bench.append(quick)
    await settle()
    bench.disk.finish_sync(1)
    assert await waiting[1] == 0
    assert not waiting[0].done()
    bench.disk.finish_sync()
    await waiting[0]


async def test_many_logs_are_synced_in_groups_and_answered_when_durable(bench: Bench) -> None:
    targets = [Target(bytes([number])) for number in range(2 * SYNC_GROUPS_MAX + 1)]
    answers = [bench.append(target) for target in targets]
    await settle()
    assert len(bench.disk.syncs) == SYNC_GROUPS_MAX
    while bench.disk.syncs:
        bench.disk.finish_sync()
        await settle()
        assert [each.done() for each in answers] == [each.log.synced == [1] for each in targets]
    assert all(target.durable_when_answered == [1] for target in targets)


async def test_a_failed_sync_acknowledges_nothing_of_its_group(bench: Bench) -> None:
    targets = [Target(bytes([number])) for number in range(2 * SYNC_GROUPS_MAX + 1)]
    targets[SYNC_GROUPS_MAX].log.fail_sync = OSError(errno.EIO, "input/output error")
    answers = [bench.append(target) for target in targets]
    await bench.finish(*answers)
    assert {type(answer.exception()) for answer in answers} == {OutcomeUnknownError}
    assert bench.driver.failed


async def test_a_failed_sync_ends_everything_and_is_not_tried_again(bench: Bench) -> None:
    target = Target(b"a")
    target.log.fail_sync = OSError(errno.EIO, "input/output error")
    in_round = bench.append(target)
    await settle()
    queued = bench.append(target)
    bench.disk.finish_sync()
    with pytest.raises(OutcomeUnknownError):
        await in_round
    with pytest.raises(StorageFailedError):
        await queued
    target.log.fail_sync = None
    with pytest.raises(StorageFailedError):
        await bench.append(target)
    assert bench.driver.failed
    assert [type(error) for error in bench.fatal] == [OSError]
    assert bench.disk.syncs == []
    assert target.log.view.durable_end_offset == 0


async def test_a_failed_write_is_fatal_too(bench: Bench) -> None:
    good, bad = Target(b"g"), Target(b"b")
    bad.log.fail_append = OSError(errno.EIO, "input/output error")
    answers = bench.append(good), bench.append(bad)
    for answer in answers:
        with pytest.raises(OutcomeUnknownError):
            await answer
    assert len(bench.fatal) == 1


async def test_a_full_disk_refuses_the_batch_and_nothing_else(bench: Bench) -> None:
    good, full = Target(b"g"), Target(b"f")
    full.log.fail_append = OSError(errno.ENOSPC, "no space")
    refused, taken = bench.append(full), bench.append(good)
    await settle()
    bench.disk.finish_sync()
    assert await taken == 0
    with pytest.raises(StorageFullError) as caught:
        await refused
    assert caught.value.retriable
    assert bench.fatal == []


async def test_below_the_floor_nothing_is_written(bench: Bench) -> None:
    target = Target(b"a")
    bench.free_bytes = 1_003
    fits, does_not = bench.append(target, b"abc"), bench.append(target, b"d")
    await settle()
    bench.disk.finish_sync()
    await fits
    with pytest.raises(StorageFullError):
        await does_not
    assert target.log.written == 1
    bench.free_bytes = 2_000
    again = bench.append(target, b"d")
    await settle()
    bench.disk.finish_sync()
    await again


async def test_the_ledger_says_only_what_is_durable_and_is_written_when_traffic_stops(
    bench: Bench,
) -> None:
    target = Target(b"a")
    answer = bench.append(target)
    await settle()
    assert bench.ledger.lines == []
    bench.disk.finish_sync()
    await answer
    closing = asyncio.ensure_future(bench.driver.close())
    await settle()
    assert bench.ledger.lines == [{target.key: 1}]
    bench.disk.finish_sync()
    await closing


async def test_under_load_no_end_waits_longer_than_the_delay_for_the_ledger(bench: Bench) -> None:
    target = Target(b"a")
    for _ in range(12):
        await bench.finish(bench.append(target))
        bench.now_ms += LEDGER_DELAY_MS // 5
    assert bench.ledger.lines == [{target.key: 5}, {target.key: 10}]


async def test_a_round_for_the_ledger_alone_syncs_it_on_the_writer(bench: Bench) -> None:
    await bench.finish(bench.append(Target(b"a")))
    closing = asyncio.ensure_future(bench.driver.close())
    await settle()
    assert [work for work, _ in bench.disk.syncs] == [bench.ledger.sync]
    assert not closing.done() and bench.disk.writer_syncs == 2
    await bench.finish(closing)


async def test_the_ledger_is_up_to_date_before_work_that_may_cut_a_log(bench: Bench) -> None:
    target = Target(b"a")
    await bench.finish(bench.append(target))
    seen = bench.driver.call(lambda: list(bench.ledger.lines), target)
    await bench.finish(seen)
    assert seen.result() == [{target.key: 1}]


async def test_a_ledger_without_room_stops_nothing(bench: Bench) -> None:
    target = Target(b"a")
    bench.ledger.fail = OSError(errno.ENOSPC, "no space")
    for number in range(3):
        bench.now_ms += LEDGER_DELAY_MS
        answer = bench.append(target)
        await settle()
        bench.disk.finish_sync()
        assert await answer == number
    assert bench.fatal == []


async def test_without_sync_before_ack_the_write_is_enough(bench: Bench) -> None:
    target = Target(b"a", sync_before_ack=False)
    assert await bench.append(target) == 0
    assert bench.disk.syncs == []


async def test_calls_run_on_the_writer_and_carry_their_result(bench: Bench) -> None:
    target = Target(b"a")
    assert await bench.driver.call(lambda: 42) == 42

    def roll() -> str:
        target.log.written += 1
        return "rolled"

    synced = bench.driver.call(roll, target, sync=True)
    await settle()
    assert not synced.done()
    bench.disk.finish_sync()
    assert await synced == "rolled"


async def test_an_unexpected_error_of_a_call_stops_the_node(bench: Bench) -> None:
    def broken() -> None:
        raise OSError(errno.EIO, "input/output error")

    with pytest.raises(OutcomeUnknownError):
        await bench.driver.call(broken)
    assert bench.driver.failed


async def test_the_loop_is_woken_before_the_sync_only_for_a_reason(bench: Bench) -> None:
    lone, led, unsynced = Target(b"a"), Target(b"c"), Target(b"d", sync_before_ack=False)
    led.has_followers = True
    await bench.finish(bench.append(lone), bench.append(lone))
    assert (bench.disk.early_wakes, lone.log.synced) == (0, [2])
    answer = bench.append(led)
    await settle()
    assert (led.told_written, led.log.synced) == ([1], [])
    await bench.finish(answer)
    answers = bench.append(lone), bench.append(unsynced)
    await settle()
    assert [each.done() for each in answers] == [False, True]
    await bench.finish(*answers)
    assert bench.disk.writes == 3, "one hand-over for each round"


async def test_a_driver_whose_task_is_cancelled_answers_and_begins_nothing(bench: Bench) -> None:
    target = Target(b"a")
    in_round = bench.append(target)
    await settle()
    queued = bench.append(target)
    await bench.spawn.cancel_all()
    bench.disk.finish_sync()
    await settle()
    assert (in_round.done(), queued.done(), target.log.written) == (False, False, 1)


async def test_a_defect_on_the_loop_stops_the_node_once_all_syncs_have_ended(bench: Bench) -> None:
    broken, other = Target(b"a"), Target(b"b")
    broken.published = lambda: 1 / 0
    answers = bench.append(broken), bench.append(other)
    await settle()
    bench.disk.finish_sync()
    await settle()
    assert bench.driver.failed and bench.fatal == []
    await bench.finish(*answers)
    assert {type(answer.exception()) for answer in answers} == {OutcomeUnknownError}
    assert [type(error) for error in bench.fatal] == [ZeroDivisionError]


# --- decisions -----------------------------------------------------------------------------------


def deciding(bench, before=lambda target: None, control=QUEUE_TURN):
    """A log whose owner decides on its first batch, as a queue with an idle worker does."""
    target, decisions = Target(b"q"), []

    def decide():
        before(target)
        decisions.append(bench.decide(target, control))

    target.decider = SimpleNamespace(decision_before_sync=lambda: None if decisions else decide)
    return target, decisions


@pytest.mark.parametrize("has_followers", [False, True])
async def test_a_decision_shares_the_sync_of_its_batch(bench: Bench, has_followers: bool) -> None:
    target, decisions = deciding(bench)
    target.has_followers = has_followers
    answer = bench.append(target)
    await settle()
    assert target.log.written == 2 and not (answer.done() or decisions[0].done())
    bench.disk.finish_sync()
    assert await asyncio.gather(answer, *decisions) == [0, 1]
    assert (target.log.synced, target.told_written) == ([2], [2])


async def test_a_decision_passes_later_batches(bench: Bench) -> None:
    later = []
    target, decisions = deciding(bench, lambda target: later.append(bench.append(target)))
    await bench.finish(bench.append(target))
    await bench.finish(*decisions, *later)
    assert (decisions[0].result(), later[0].result(), target.log.synced) == (1, 2, [2, 3])


@pytest.mark.parametrize("control", [None, ControlType(b"other")])
async def test_another_control_batch_passes_no_batch(bench: Bench, control) -> None:
    later = []
    target, others = deciding(bench, lambda target: later.append(bench.append(target)), control)
    await bench.finish(bench.append(target))
    await bench.finish(*others, *later)
    assert (later[0].result(), others[0].result()) == (1, 2)


@pytest.mark.parametrize("names_the_log", [False, True])
async def test_a_decision_passes_no_other_work_on_its_log(bench: Bench, names_the_log) -> None:
    calls = []

    def call(target):
        calls.append(
            bench.driver.call(lambda: target.log.written, target if names_the_log else None)
        )

    target, decisions = deciding(bench, call)
    await bench.finish(bench.append(target))
    await bench.finish(*calls, *decisions)
    assert calls[0].result() == 1


# --- calls apart ---------------------------------------------------------------------------------


async def test_calls_apart_keep_no_other_log_waiting(bench: Bench) -> None:
    first, second, third = Target(b"a"), Target(b"b"), Target(b"c")
    done: list[str] = []
    calls = [
        bench.driver.call(lambda: done.append("a"), first, apart=True),
        bench.driver.call(lambda: done.append("b"), second, apart=True),
    ]
    behind = bench.append(first)
    appended = bench.append(third)
    await settle()
    assert len(bench.disk.syncs) == 3 and third.log.written == 1
    bench.disk.finish_sync()
    await appended
    assert [done, first.log.written, bench.driver.waiting] == [[], 0, 1]
    bench.disk.finish_sync(1)
    bench.disk.finish_sync()
    await bench.finish(*calls, behind)
    assert done == ["b", "a"] and first.log.written == 1


async def test_only_borrowed_logs_wait_and_their_return_costs_no_round(bench: Bench) -> None:
    first, second, third = Target(b"a"), Target(b"b"), Target(b"c")
    borrowed = bench.driver.borrow(lambda: second.log.written, [first, second])
    behind, appended = bench.append(second), bench.append(third)
    await settle()
    bench.disk.finish_sync()
    await settle()
    assert appended.done() and not borrowed.done()
    writes = bench.disk.writes
    bench.disk.finish_sync()
    assert await borrowed == 0
    await bench.finish(behind)
    assert (second.log.written, bench.disk.writes) == (1, writes + 1)


@pytest.mark.parametrize("apart", [False, True])
async def test_no_log_is_borrowed_from_other_work(bench: Bench, apart: bool) -> None:
    first, second = Target(b"a"), Target(b"b")
    call = bench.driver.call(int, second, sync=True, apart=True) if apart else bench.append(second)
    borrowed = bench.driver.borrow(int, [first, second])
    await settle()
    assert len(bench.disk.syncs) == 1
    await bench.finish(call, borrowed)


async def test_an_error_in_borrowed_logs_stops_their_appends(bench: Bench) -> None:
    target = Target(b"a")
    borrowed, held = bench.driver.borrow(int, [target]), bench.append(target)
    await settle()
    bench.disk.syncs.pop()[1].set_exception(OSError(errno.EIO, "input/output error"))
    for answer in (borrowed, held):
        with pytest.raises(StorageFailedError):
            await answer
    await settle()
    assert len(bench.fatal) == 1 and not target.log.written


async def test_a_full_disk_only_refuses_the_work_in_borrowed_logs(bench: Bench) -> None:
    target = Target(b"a")
    borrowed, held = bench.driver.borrow(int, [target]), bench.append(target)
    await settle()
    bench.disk.syncs.pop()[1].set_exception(OSError(errno.ENOSPC, "no space"))
    await bench.finish(held)
    assert isinstance(borrowed.exception(), StorageFullError) and not bench.fatal


async def test_the_ledger_does_not_wait_for_a_call_apart(bench: Bench) -> None:
    target = Target(b"a")
    await bench.finish(bench.append(target))
    bench.now_ms += LEDGER_DELAY_MS
    apart = bench.driver.call(lambda: None, Target(b"b"), apart=True)
    behind = bench.driver.call(lambda: None)
    await settle()
    bench.disk.finish_sync()
    await settle()
    assert bench.ledger.lines == [{target.key: 1}] and not apart.done() and not behind.done()
    await bench.finish(apart, behind)


async def test_appends_pass_a_call_that_waits_for_work_apart(bench: Bench) -> None:
    """The high watermarks are stored every few seconds, also while many epochs begin."""
    moved, other = Target(b"a"), Target(b"b")
    seen: list[tuple[str, int]] = []
    begun = bench.driver.call(lambda: None, moved, apart=True)
    held = bench.append(moved)
    first = bench.driver.call(lambda: seen.append(("first", moved.log.written)))
    passing = bench.append(other)
    second = bench.driver.call(lambda: seen.append(("second", moved.log.written)))
    await settle()
    assert other.log.written == 1
    bench.disk.finish_sync()
    await settle()
    assert passing.done() and not begun.done() and seen == []
    await bench.finish(begun, held, first, second)
    assert seen == [("first", 1), ("second", 1)]


async def test_few_calls_apart_run_at_once(bench: Bench) -> None:
    calls = [
        bench.driver.call(lambda: None, Target(b"%d" % number), apart=True)
        for number in range(2 * CALLS_MAX)
    ]
    for _ in calls:
        await settle()
        assert 0 < len(bench.disk.syncs) <= CALLS_MAX
        bench.disk.finish_sync()
    await asyncio.gather(*calls)


async def test_it_ends_after_what_goes_on_apart(bench: Bench) -> None:
    call = bench.driver.call(lambda: "done", Target(b"a"), apart=True)
    await settle()
    closing = asyncio.ensure_future(bench.driver.close())
    await settle()
    assert not closing.done()
    bench.disk.finish_sync()
    await closing
    assert call.result() == "done"


async def test_a_call_apart_keeps_its_place_in_its_own_log(bench: Bench) -> None:
    """A batch of the leadership before must not be written in the next one."""
    busy = Target(b"a")
    seen: list[int] = []
    before = bench.append(busy)
    call = bench.driver.call(lambda: seen.append(busy.log.written), busy, apart=True)
    behind = bench.append(busy)
    await settle()
    assert seen == [1]
    bench.disk.finish_sync()
    await asyncio.gather(before, call, behind)


async def test_no_call_apart_overtakes_work_that_may_touch_any_log(bench: Bench) -> None:
    done: list[str] = []
    calls = [
        bench.driver.call(lambda: done.append("all")),
        bench.driver.call(lambda: done.append("a"), Target(b"a"), apart=True),
        bench.driver.call(lambda: done.append("b"), Target(b"b"), apart=True),
    ]
    await bench.finish(*calls)
    assert done == ["all", "a", "b"]


async def test_a_call_apart_that_is_refused_fails_alone(bench: Bench) -> None:
    def full() -> None:
        raise OSError(errno.ENOSPC, "no space")

    def refused() -> None:
        raise StorageFailedError("closed")

    targets = [Target(name) for name in (b"a", b"b", b"c")]
    works = [full, refused, lambda: None]
    calls = [
        bench.driver.call(work, target, sync=True, apart=True)
        for work, target in zip(works, targets, strict=True)
    ]
    await settle()
    for _ in range(3):
        work, future = bench.disk.syncs.pop(0)
        try:
            future.set_result(work())
        except Exception as error:
            future.set_exception(error)
    with pytest.raises(StorageFullError):
        await calls[0]
    with pytest.raises(StorageFailedError):
        await calls[1]
    await calls[2]
    assert bench.fatal == [] and not bench.driver.failed


async def test_a_disk_that_fails_a_call_apart_is_fatal(bench: Bench) -> None:
    def broken() -> None:
        raise OSError(errno.EIO, "input/output error")

    targets = [Target(b"a"), Target(b"b")]
    calls = [bench.driver.call(broken, target, apart=True) for target in targets]
    held = bench.append(targets[0])
    await settle()
    bench.disk.finish_sync()
    for answer in (calls[0], held):
        with pytest.raises(OutcomeUnknownError):
            await answer
    bench.disk.finish_sync()
    with pytest.raises(StorageFailedError):
        await calls[1]
    assert bench.driver.failed and len(bench.fatal) == 1
