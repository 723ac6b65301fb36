"""The order and the bounds of a callback queue. In a trace, `|` ends an iteration of the loop."""

import asyncio
from functools import partial

import pytest

from logd.runtime.callbacks import CallbackQueue, PassLimits

THREE = PassLimits(30, callback_us=10)


async def finished(trace):
    for _ in range(6):
        trace.append("|")
        await asyncio.sleep(0)
    return "".join(trace).rstrip("|")


async def test_only_the_first_eager_callback_runs_at_once():
    queue = CallbackQueue(THREE)
    for _ in range(2):
        trace = []
        for name in "abcdefgh":
            queue.add(partial(trace.append, name), eager=True)
        assert await finished(trace) == "a|bcd|efg|h"


async def test_the_pass_precedes_what_an_eager_callback_schedules():
    queue, trace = CallbackQueue(THREE), []
    queue.add(partial(asyncio.get_running_loop().call_soon, trace.append, "R"), eager=True)
    queue.add(partial(trace.append, "a"), eager=True)
    assert await finished(trace) == "|aR"


@pytest.mark.parametrize(("interleaves", "order"), [(False, "|ABC|abD|E"), (True, "|AaB|bCD|E")])
async def test_owners_rotate(interleaves, order):
    queue, trace = CallbackQueue(THREE._replace(interleaves=interleaves)), []
    for name in "ABCDEab":
        queue.add(partial(trace.append, name), name.isupper())
    assert await finished(trace) == order


async def test_a_pass_calls_no_more_than_waited_at_its_start():
    queue, trace = CallbackQueue(THREE), []
    queue.add(partial(queue.add, partial(trace.append, "a")))
    assert await finished(trace) == "||a"


async def test_a_flush_within_a_pass_keeps_the_order_and_ignores_the_budget():
    queue, trace = CallbackQueue(THREE), []
    queue.add(queue.flush)
    for name in "abcde":
        queue.add(partial(trace.append, name))
    assert (await finished(trace), queue.waiting) == ("|abcde", 0)


async def test_a_callback_that_raises_is_reported_and_loses_no_other():
    queue, trace, loop = CallbackQueue(THREE), [], asyncio.get_running_loop()
    handler = loop.get_exception_handler()
    loop.set_exception_handler(lambda *_: trace.append("!"))
    queue.add([].pop)
    queue.add(partial(trace.append, "a"))
    found = await finished(trace)
    loop.set_exception_handler(handler)
    assert found == "|!|a"
