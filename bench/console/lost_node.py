"""How soon an open overview names a killed node, and how soon it clears."""

from __future__ import annotations

import json
import re
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from statistics import median
from typing import Final

from logd_client import Admin

from bench.console.figure import Figure
from tests.support.quorum import RealCluster
from tools.served_console import console_of

GOAL_S: Final = 5
_PATIENCE_S: Final = 60


def _seconds_until(lines: Iterator[bytes], node: int, *, down: bool) -> float:
    began = time.monotonic()
    sign = f"Node {node} is down" if down else f"[Nn]ode {node} "
    for line in lines:
        if time.monotonic() - began > _PATIENCE_S:
            break
        update = json.loads(line[5:]) if line.startswith(b"data:") else {"op": ""}
        if update["op"] == "page" and down == bool(re.search(sign, _alarms(update))):
            return time.monotonic() - began
    raise SystemExit(f"the overview does not show that node {node} is {'down' if down else 'back'}")


def _alarms(update: dict[str, str]) -> str:
    _, found, rest = update["html"].partition('id="attention"')
    if not found:
        raise SystemExit("the overview has no list of what needs attention")
    return rest.partition("</section>")[0]


def measure(*, kills: int) -> Iterator[Figure]:
    """Kills alternate between the controller and another node. Clearing includes its start."""
    named, cleared = [], []
    with (
        tempfile.TemporaryDirectory(prefix="logd-bench-") as folder,
        RealCluster(Path(folder)) as cluster,
        console_of(cluster.bootstrap) as console,
    ):
        with Admin(cluster.bootstrap) as admin:
            admin.create_topic("orders", partitions=6)
        with console.open("/", accept="text/event-stream") as events:
            lines = iter(events)
            for kill in range(kills):
                cluster.wait_complete()
                number = (cluster.controller() - 1 + kill % 2) % 3 + 1
                cluster.nodes[number].kill()
                named.append(_seconds_until(lines, number, down=True))
                cluster.nodes[number].launch()
                cleared.append(_seconds_until(lines, number, down=False))
    yield Figure("named after the kill", median(named), "s", at_most=GOAL_S, worst=max(named))
    yield Figure("cleared after the node's start", median(cleared), "s", worst=max(cleared))
