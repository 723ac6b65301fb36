"""No connection starves, quiet ones are served at once, and busy clients get equal shares."""

from __future__ import annotations

import pytest

from logd.fairness import SLICE_NS
from tests.sim.fairness.world import US, Connection, World


@pytest.mark.parametrize("seed", [pytest.param(0, marks=pytest.mark.essential), *range(1, 20)])
def test_a_seed(seed):
    World(seed).run()


@pytest.mark.long
@pytest.mark.parametrize("first", range(20, 1_020, 100))
def test_further_seeds(first):
    for seed in range(first, first + 100):
        print("seed", seed)
        World(seed).run()


def test_light_work_is_served_at_once_beyond_an_equal_share():
    world = World(0)
    world.kinds, world.busy = set(), [f"busy {n}" for n in range(200)]
    world.connections = [Connection(name, 100 * US) for name in world.busy]
    world.connections.append(Connection("quiet", 50 * US, rest=2))
    world.run()
    assert world.used_ns["quiet"] > 2 * world.used_ns["busy 0"]


def test_no_connection_starves_in_a_large_client_among_many_others():
    world = World(0)
    world.kinds, world.busy = set(), [f"busy {n}" for n in range(100)]
    world.connections = [Connection(name, 500 * US) for name in [*world.busy, *["large"] * 100]]
    world.run()
    assert min(each.done for each in world.connections) >= 5


def test_turns_are_long_only_while_no_quiet_client_waits_for_an_answer():
    world = World(0)
    world.connections = [Connection("crowd", 100 * US) for _ in range(300)]
    assert [world.take_slice() for _ in range(30)][-1] > 4 * SLICE_NS
    world.queue.add(Connection("quiet", 50 * US, rest=1_000))
    assert max(world.take_slice() for _ in range(5)) < 2 * SLICE_NS
