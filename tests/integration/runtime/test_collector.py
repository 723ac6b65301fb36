"""A node's process frees cycles by the clock, as long as that is quick."""

import asyncio
import gc
import subprocess
import sys
import weakref

import pytest

from logd.app.collector import collect_regularly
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


@pytest.mark.parametrize(("objects", "is_freed"), [(1, True), (50_000, False)])
async def test_a_process_with_many_new_objects_is_not_paused(objects, is_freed):
    def cycle():
        pass

    cycle.itself, seen = cycle, weakref.ref(cycle)
    gc.collect()
    collecting = asyncio.create_task(collect_regularly(0, new_blocks_max=10_000))
    await asyncio.sleep(0)
    cycle.held = [object() for _ in range(objects)]
    del cycle
    await asyncio.sleep(0)
    collecting.cancel()
    assert (seen() is None) is is_freed
