"""`make bench`: this project beside its peers and the bare limits, in one session.

    python -m bench [--full] [--only GROUP[:ROUNDS] ...] [--lane LANE ...] [--baseline CHECKOUT]

It writes to bench/results: a JSON file for each run, the tables in summary.md, and in session.json
the bare limits and what was skipped.
"""

from __future__ import annotations

import argparse
import json
import platform
import shlex
import sys
import time
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from bench.figures import load
from bench.fleet import Fleet
from bench.grid import FULL, LANES, QUICK, Group
from bench.install import KAFKA_VERSION
from bench.limits import limits
from bench.markdown import summary
from bench.runner import (
    narrator,
    parser_of,
)
from bench.session import Session
from logd.cli.process.platform_info import machine, versions
from tools.commits import current_commit
from tools.interrupts import run_interruptibly

_SETTABLE = ("seconds", "partitions", "linger_ms", "batch_bytes", "read_records", "warm_up_limit")


def _setting(text: str) -> tuple[str, int]:
    name, _, value = text.partition("=")
    if name not in _SETTABLE or not value.isdecimal() or not (int(value) or name == "linger_ms"):
        raise argparse.ArgumentTypeError(
            f"{text!r}: give a positive whole number for one of {', '.join(_SETTABLE)}"
        )
    return name, int(value)


def _arguments() -> argparse.ArgumentParser:
    about = "another revision, for the baseline lanes"
    parser = parser_of("bench", __doc__, rounds=None, baseline=about)
    parser.add_argument("--full", action="store_true", help="every setting, for hours")
    parser.add_argument(
        "--only", nargs="*", default=[], metavar="GROUP[:ROUNDS]", help="groups, in this order"
    )
    parser.add_argument("--lane", nargs="*", default=[], choices=sorted(LANES), help="lanes")
    parser.add_argument(
        "--set",
        nargs="*",
        default=[],
        type=_setting,
        metavar="NAME=NUMBER",
        help="change in each group: " + ", ".join(_SETTABLE),
    )
    return parser


def chosen(
    groups: tuple[Group, ...], only: list[str], lanes: list[str], rounds: int | None
) -> list[Group]:
    """The groups asked for, with the lanes asked for; all without words. Raises ValueError."""
    known = {group.name: group for group in (*FULL, *groups)}
    found = []
    for word in only or [group.name for group in groups]:
        name, _, count = word.partition(":")
        if name not in known or (count and not count.isdecimal()):
            raise ValueError(
                f"{word!r} is not GROUP or GROUP:ROUNDS; groups are {', '.join(known)}"
            )
        group = known[name]
        if kept := tuple(lane for lane in group.lanes if not lanes or lane in lanes):
            found.append(replace(group, lanes=kept, rounds=int(count or rounds or group.rounds)))
    return found


def _groups(arguments: argparse.Namespace) -> list[Group]:
    usable = [name for name in LANES if arguments.baseline or LANES[name].system != "baseline"]
    if not set(arguments.lane) <= set(usable):
        raise ValueError("the baseline lanes need --baseline CHECKOUT")
    every = FULL if arguments.full else QUICK
    groups = chosen(every, arguments.only, arguments.lane or usable, arguments.rounds)
    if not groups:
        raise ValueError("none of these groups has one of these lanes")
    changes = "".join(
        f", {name}={value}" for name, value in arguments.set if name != "warm_up_limit"
    )
    return [replace(group, title=group.title + changes, **dict(arguments.set)) for group in groups]


def main() -> None:
    parser = _arguments()
    arguments = parser.parse_args()
    out: Path = arguments.out
    try:
        groups = _groups(arguments)
    except ValueError as error:
        parser.error(str(error))
    out.mkdir(parents=True, exist_ok=True)
    for path in out.glob("*.*.json"):
        path.unlink()
    facts: dict[str, Any] = {
        "date": datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"),
        "command": shlex.join(["python", "-m", "bench", *sys.argv[1:]]),
        "commit": current_commit(),
        "machine": machine(),
        "versions": {**versions(), "kafka": KAFKA_VERSION, "system": platform.platform()},
    }
    begin, say = time.monotonic(), narrator()
    bare = {} if arguments.only else limits(arguments.data_dir)
    fleet = Fleet(arguments.data_dir, arguments.baseline)
    session = Session(out, fleet, facts, say)
    try:
        with closing(fleet):
            session.run(groups)
    except KeyboardInterrupt:
        session.skipped.append("interrupted: the last group may lack rounds")
        raise
    finally:
        minutes = round((time.monotonic() - begin) / 60, 1)
        about = {**facts, "limits": bare, "skipped": session.skipped, "minutes": minutes}
        (out / "session.json").write_text(json.dumps(about, indent=1) + "\n")
        (out / "summary.md").write_text(summary(load(out)))
        say(f"see {out / 'summary.md'}")


if __name__ == "__main__":
    run_interruptibly(main)
