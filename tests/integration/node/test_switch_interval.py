"""The process of a node sets the GIL's switch interval by the load of its loop."""

from __future__ import annotations

import subprocess
import sys

from tests.support.nodes import ROOT

#: A process of its own, because `serve` also takes the signals and tunes the collector.
PROGRAM = """
import asyncio, gc, signal, sys
from logd.app import serve
from logd.node.node import Node
from logd.model.node_config import load_node_config

def ready(_address):
    gc.unfreeze()
    [node] = [each for each in gc.get_objects() if type(each) is Node]
    print(round(sys.getswitchinterval() * 1e6))
    for busy_share in (0.7, 0.71, 0.1):
        node.scheduler.on_load(busy_share)
        print(round(sys.getswitchinterval() * 1e6))
    signal.raise_signal(signal.SIGTERM)

flags = {"node.data_dir": sys.argv[1], "listeners.grpc": "127.0.0.1:0", "listeners.admin": ""}
asyncio.run(serve(*load_node_config(flags=flags), ready=ready))
"""


def test_the_interval_is_short_only_while_the_loop_is_busy(tmp_path):
    command = [sys.executable, "-c", PROGRAM, tmp_path]
    microseconds = subprocess.check_output(command, cwd=ROOT, text=True, timeout=100)
    assert microseconds.split() == ["1000", "1000", "20", "1000"]
