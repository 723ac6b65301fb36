"""BullMQ on logd beside BullMQ on Redis, as shipped and synced; a part of `make bench`.

Writes bullmq.json to bench/results and prints its tables. `python -m bench.publish --bullmq` puts
them into the docs. One more round comes first, to warm up.
"""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import tempfile
from contextlib import ExitStack, closing
from pathlib import Path

from bench.bullmq import tables
from bench.bullmq.rig import Rig
from bench.fleet import Setup
from bench.runner import (
    at_least,
    new_document,
    parser_of,
    running,
)
from bench.runs import Running
from tools import npm
from tools.interrupts import run_interruptibly

_SETUPS = {
    "logd": Setup("logd", "default", 1),
    "redis-sync": Setup("redis", "sync", 1),
    "redis": Setup("redis", "default", 1),
}


def _output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True).strip()


def _arguments() -> argparse.Namespace:
    parser = parser_of("bench.bullmq", __doc__, rounds=5)
    parser.set_defaults(data_dir=tempfile.gettempdir())
    add = parser.add_argument
    add("--only", nargs="+", choices=_SETUPS, default=list(_SETUPS), help="these lanes")
    add("--jobs", type=at_least(1_000), default=10_000, help="of a phase; default: 10000")
    arguments = parser.parse_args()
    if not arguments.data_dir.is_dir():
        parser.error(f"--data-dir: {arguments.data_dir} is not a folder")
    if _output("stat", "-f", "-c", "%T", "--", arguments.data_dir) in ("tmpfs", "ramfs"):
        parser.error(f"{arguments.data_dir} is in memory, where a sync is free: give --data-dir")
    return arguments


def _build() -> dict[str, str]:
    """Build the package, among whose tools are BullMQ and ioredis. Returns their versions."""
    modules = npm.PACKAGE / "node_modules"
    has_tools = modules.exists() or not npm.run("ci", "--include=dev", "--ignore-scripts")
    if not has_tools or npm.run("run", "--silent", "prepare"):
        raise SystemExit(f"npm cannot build {npm.PACKAGE}")
    return {"Node.js": _output(npm.NODE, "--version").removeprefix("v")} | {
        name: json.loads((modules / name.lower() / "package.json").read_text())["version"]
        for name in ("BullMQ", "ioredis")
    }


def _version_of_redis(server: Running) -> dict[str, str]:
    log = server.processes.folder / "redis.log"
    found = re.search(r"Redis version=([\d.]+)", log.read_text()) if log.exists() else None
    return {"Redis": found[1]} if found else {}


def main() -> None:
    arguments = _arguments()
    document, rigs = new_document(jobs=arguments.jobs), {}
    document["versions"] |= _build()
    with running(arguments, tables, document) as runner, ExitStack() as stack:
        for name in dict.fromkeys(arguments.only):
            with runner.attempt(name):
                server = runner.fleet.get(_SETUPS[name])
                rigs[name] = stack.enter_context(closing(Rig(_SETUPS[name].system, server)))
                rigs[name].measure(arguments.jobs)
                runner.versions |= _version_of_redis(server)
        runner.take_turns(rigs, lambda rig: rig.measure(arguments.jobs))


if __name__ == "__main__":
    run_interruptibly(main)
