"""Prints a line when each node sees all in service: python -m bench.drivers.in_service NODES

Its input is a line of JSON with the options of a login. It is a process of its own, because only
the client of the nodes' own commit is sure to reach them.
"""

from __future__ import annotations

import json
import sys
import time
from typing import Any

from logd_client import Admin, LogdError

_UP_SECONDS = 60.0


def _wait(address: str, nodes: int, login: dict[str, Any]) -> None:
    deadline = time.monotonic() + _UP_SECONDS
    while True:
        try:
            with Admin(address, request_timeout_ms=2_000, **login) as admin:
                known = admin.describe_cluster()
            if sum(not node.fenced for node in known.nodes) == nodes:
                return
            missing = f"{nodes} nodes are not in service"
        except LogdError as error:
            missing = str(error)
        if time.monotonic() > deadline:
            raise SystemExit(f"{address}: {missing}")
        time.sleep(0.1)


def main() -> None:
    addresses, login = sys.argv[1].split(","), json.loads(sys.stdin.readline())
    for address in addresses:
        _wait(address, len(addresses), login)
    print("in service", flush=True)


if __name__ == "__main__":
    main()
