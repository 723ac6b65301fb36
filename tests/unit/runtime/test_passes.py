"""The passes in which connections hand over their writes and send their results."""

import asyncio
from functools import partial

from logd_wire.errors import ShuttingDownError

from logd.node.answer_pass import SENDS_PER_ITERATION, AnswerPass
from logd.node.write_pass import WritePass
from tests.support.loops import settle


async def test_the_first_leaves_at_once_and_the_others_in_bounded_turns():
    answers, count = AnswerPass(), 3 * SENDS_PER_ITERATION
    for _ in range(2):
        sent = []
        for number in range(count):
            answers.add(partial(sent.append, number), True)
        assert sent == [0]
        asyncio.get_running_loop().call_soon(sent.append, "other work")
        await settle()
        assert sent.pop(1 + SENDS_PER_ITERATION) == "other work"
        assert sent == list(range(count))


async def test_the_writes_of_a_turn_share_one_check_when_they_are_handed_over():
    seen, stopping = [], ShuttingDownError("stopping")

    def check():
        seen.append("check")
        if len(seen) > 1:
            raise stopping

    writes = WritePass(check, int)
    for number in range(3):
        writes.add(lambda write, _, refusal: seen.append((write, refusal)), number)
    assert seen == ["check", (0, None)]
    await settle()
    assert seen[2:] == ["check", (1, stopping), (2, stopping)]
