"""A form that arrives again while it is at work shares the first one's outcome."""

import asyncio

import pytest

from logd.console.problems import Problem
from logd.console.submissions import Done, Submissions


@pytest.mark.parametrize(("fails", "calls_in_all"), [(False, 1), (True, 2)])
async def test_only_a_form_whose_error_was_seen_acts_again(fails, calls_in_all):
    submissions, calls = Submissions(), []

    async def act():
        calls.append(None)
        await asyncio.sleep(0)
        if fails:
            raise Problem(503, "The change may have been made.")
        return Done("/", None)

    async def send(count):
        sent = (submissions.once("form", act) for _ in range(count))
        return await asyncio.gather(*sent, return_exceptions=True)

    assert {type(each) for each in await send(2)} == {Problem if fails else Done}
    assert len(calls) == 1
    await send(1)
    assert len(calls) == calls_in_all
