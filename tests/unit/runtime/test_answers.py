"""The pass in which connections send their results."""

import asyncio
from functools import partial

from logd.node.answers import SENDS_PER_TURN, AnswerPass
from tests.support.loops import settle


async def test_the_first_leaves_at_once_and_the_others_in_bounded_turns():
    answers, count = AnswerPass(), 3 * SENDS_PER_TURN
    for _ in range(2):
        sent = []
        for number in range(count):
            answers.add(partial(sent.append, number), True)
        assert sent == [0]
        asyncio.get_running_loop().call_soon(sent.append, "other work")
        await settle()
        assert sent.pop(1 + SENDS_PER_TURN) == "other work"
        assert sent == list(range(count))
