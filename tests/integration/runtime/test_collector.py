"""A node's process frees cycles by the clock, as long as that is quick."""

import asyncio
import gc
import subprocess
import sys
import threading
import weakref
from contextlib import asynccontextmanager
from functools import partial
from itertools import chain
from types import SimpleNamespace

import pytest

from logd.app import collector
from tests.support.nodes import environment, free_port

#: Stops its node once a cycle that the thresholds would leave for hours is freed.
NODE = """
import asyncio, gc, signal, sys, weakref
from logd.app import collector, serve
from logd.model.node_config import load_node_config
collector.collect_regularly.__defaults__ = (0.01, 500_000)
def ready(_address):
    cycle = lambda: cycle
    weakref.finalize(cycle, signal.raise_signal, signal.SIGTERM)
    gc.collect()
flags = {"node.data_dir": sys.argv[1], "listeners.grpc": sys.argv[2], "listeners.admin": ""}
asyncio.run(serve(*load_node_config(flags=flags), ready=ready))
"""


def test_an_idle_node_frees_an_old_cycle(tmp_path):
    command = [sys.executable, "-c", NODE, tmp_path, f"127.0.0.1:{free_port()}"]
    assert subprocess.run(command, env=environment(), timeout=30, check=False).returncode == 0


@asynccontextmanager
async def collecting(clients=None):
    """Yields a call that lets the collector take one turn. It freezes after 10 000 new objects."""
    gc.collect()
    gc.freeze()
    gc.disable()
    clients = clients or SimpleNamespace(connections=(), ended_connections=0)
    task = asyncio.create_task(collector.collect_regularly(0, 10_000, clients=clients))
    await asyncio.sleep(0)
    try:
        yield partial(asyncio.sleep, 0)
    finally:
        task.cancel()
        gc.enable()
        gc.unfreeze()
        gc.collect()
        # As `conftest.py` does, so that later tests do not look at all modules.
        gc.freeze()


def garbage(objects=1):
    """A weak reference to a cycle that holds so many objects."""

    def cycle():
        pass

    cycle.itself, cycle.held = cycle, [object() for _ in range(objects)]
    return weakref.ref(cycle)


@pytest.mark.parametrize(("objects", "is_freed"), [(1, True), (50_000, False)])
async def test_a_process_with_many_new_objects_is_not_paused(objects, is_freed):
    async with collecting() as turn:
        cycle = garbage(objects)
        await turn()
        assert (cycle() is None) is is_freed


async def test_a_process_that_has_grown_frees_its_later_cycles():
    async with collecting() as turn:
        many = garbage(50_000)
        await turn()
        later = garbage()
        await turn()
        assert later() is None and many() is not None


@pytest.mark.parametrize(
    ("pauses_s", "gain", "is_freed"),
    [
        pytest.param([0.01] * 6, 4_000, True, id="slow growth with short pauses"),
        pytest.param([0.01, 9, 0.01, 9], 0, True, id="a busy machine"),
        pytest.param([0.01, 0.3, 0.3], 0, False, id="two long pauses"),
        pytest.param([0.01, 0.15, 0.15], 3_000, False, id="growth would make the next one long"),
    ],
)
async def test_objects_are_frozen_by_the_expected_pause(monkeypatch, pauses_s, gain, is_freed):
    times = chain.from_iterable((0, each) for each in [*pauses_s, 0])
    monkeypatch.setattr(collector, "time", SimpleNamespace(thread_time=times.__next__))
    async with collecting() as turn:
        held = garbage()()
        for _ in pauses_s:
            held.held += [object() for _ in range(gain)]
            await turn()
        held.held += [object() for _ in range(gain)]
        cycle = weakref.ref(held)
        del held
        await turn()
        assert (cycle() is None) is is_freed


async def test_frozen_garbage_is_freed_seldom_and_only_if_the_process_keeps_growing(monkeypatch):
    monkeypatch.setattr(collector, "_THAW_TURNS", 3)
    async with collecting() as turn:
        first = garbage(50_000)
        await turn()
        second = garbage(50_000)
        for _ in range(5):
            await turn()
        assert first() and second()
        garbage(50_000)
        await turn()
        assert (first(), second()) == (None, None)
        soon_after = garbage(50_000)
        await turn()
        assert soon_after()


async def test_a_crowd_that_came_and_left_is_not_frozen():
    clients = SimpleNamespace(connections=(), ended_connections=0)
    async with collecting(clients) as turn:
        crowd, clients.ended_connections = garbage(50_000), 1_000
        await turn()
        assert crowd() is None


async def test_a_frozen_crowd_is_freed_when_it_has_left():
    clients = SimpleNamespace(connections=range(1_000), ended_connections=0)
    async with collecting(clients) as turn:
        crowd = garbage(50_000)
        for left, is_freed in ((1_000, False), (600, False), (400, True)):
            clients.connections = range(left)
            await turn()
            assert (crowd() is None) is is_freed


async def test_the_heaps_are_trimmed_after_a_collection(monkeypatch):
    trimmed = threading.Event()
    monkeypatch.setattr(collector, "trim_heaps", trimmed.set)
    async with collecting() as turn:
        await turn()
    assert await asyncio.to_thread(trimmed.wait, 30)
