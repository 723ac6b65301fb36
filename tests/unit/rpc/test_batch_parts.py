"""Senders of large batches do not undo each other's work."""

from itertools import permutations

import pytest
from logd_wire.errors import LogdError

from logd.node.services.batch_parts import BATCHES_MAX, IDLE_MS, BatchParts


def test_two_senders_of_one_batch_complete_it_in_any_order():
    for order in set(permutations("aaabbb")):
        parts, joined = BatchParts(), set()
        for step, sender in enumerate(order):
            at = order[:step].count(sender)
            joined.add(parts.add("batch", at, b"xyz"[at : at + 1], 0, more=at < 2))
        assert joined == {b"", b"xyz"}, order


def test_one_batch_too_many_waits_until_a_sender_falls_silent():
    parts = BatchParts()
    for number in range(BATCHES_MAX):
        parts.add(number, 0, b"x", number, more=True)
    with pytest.raises(LogdError) as refusal:
        parts.add("late", 0, b"l", IDLE_MS - 1, more=True)
    assert refusal.value.retriable
    parts.add("late", 0, b"l", IDLE_MS, more=True)
    ends = [parts.add(each, 1, b"y", IDLE_MS, more=False) for each in (0, 1, "late")]
    assert ends == [b"", b"xy", b"ly"]
