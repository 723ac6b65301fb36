"""Equal consumers get equal shares."""

import random
from collections import Counter, deque

import pytest

from tests.unit.queues.rig import Rig


@pytest.mark.parametrize("seed", range(30))
def test_bursts_are_shared_as_if_dealt_one_at_a_time(seed):
    rng, rig = random.Random(seed), Rig()
    windows = {number: rng.choice([0, 1, 7, 250, 250]) for number in range(1, rng.randint(3, 10))}
    for number, window in windows.items():
        rig.attach(number, window=window)
    order, dealt, got = deque(filter(windows.get, windows)), Counter(), Counter()
    for size in rng.choices([1, 2, 9, 11, 80], k=6):
        rig.add(*[{}] * size)
        for number, reply in rig.turn().items():
            got[number] += len(reply.offsets)
            assert len(set(reply.leases)) <= 1
        for _ in range(size):
            if order:
                dealt[number := order.popleft()] += 1
                order += [number] * (dealt[number] < windows[number])
        assert got == dealt
