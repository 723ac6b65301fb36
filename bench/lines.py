"""`logd produce -K :` of a large file: rate, CPU and peak memory of the command, start included.

    python -m bench.lines [--baseline CHECKOUT] [--lines N] [--rounds N]

Each revision writes to its own node, as shipped. A file a third as long shows whether memory
grows with the input.
"""

from __future__ import annotations

import os
import subprocess
import tempfile
import time
from contextlib import closing
from pathlib import Path
from statistics import median
from typing import NamedTuple

from logd_client import Admin, Consumer, TopicPartition

from bench.fleet import Fleet, Setup
from bench.interpreters import Interpreter, of_checkout, own
from bench.runner import (
    at_least,
    parser_of,
)
from bench.sheet import table
from logd.cli.benchmark.events import PARTITIONS
from tools.interrupts import run_interruptibly


class Run(NamedTuple):
    lines_per_second: float
    cpu_us_per_line: float
    peak_mib: float


def _write_lines(path: Path, count: int) -> None:
    """Lines of 100 bytes with a million different keys."""
    line = b'user-%07d:{"id":"%010d","note":"' + b"n" * 57 + b'"}\n'
    with path.open("wb") as file:
        file.writelines(line % (number * 7_919 % 1_000_000, number) for number in range(count))


def _run(python: Interpreter, address: str, path: Path, count: int) -> Run:
    topic = f"lines-{time.time_ns():x}"
    with Admin(address) as admin:
        admin.create_topic(topic, partitions=PARTITIONS)
    command = python.command("logd", "-q", "-b", address, "produce", topic, "-K", ":")
    environment = {**os.environ, **python.environment()}
    started = time.perf_counter()
    with path.open("rb") as lines, subprocess.Popen(command, stdin=lines, env=environment) as child:
        try:
            _, status, used = os.wait4(child.pid, 0)
        finally:
            child.kill()
    seconds = time.perf_counter() - started
    with Consumer(bootstrap_servers=address) as consumer, Admin(address) as admin:
        ends = consumer.end_offsets([TopicPartition(topic, n) for n in range(PARTITIONS)])
        admin.delete_topic(topic)
    if status or sum(ends.values()) != count:
        raise SystemExit(f"logd produce failed: {sum(ends.values())} of {count} lines are stored")
    return Run(
        count / seconds, 1e6 * (used.ru_utime + used.ru_stime) / count, used.ru_maxrss / 1024
    )


def main() -> None:
    parser = parser_of("bench.lines", __doc__, rounds=5, baseline="another revision", out=False)
    parser.add_argument("--lines", type=at_least(3), default=3_000_000)
    arguments = parser.parse_args()
    count: int = arguments.lines
    pythons = {"logd": own()}
    runs: dict[tuple[str, int], list[Run]] = {("logd", count // 3): [], ("logd", count): []}
    if arguments.baseline:
        pythons["baseline"] = of_checkout(arguments.baseline)
        runs["baseline", count] = []
    with (
        tempfile.TemporaryDirectory(prefix="logd-bench-") as folder,
        closing(Fleet(None, arguments.baseline)) as fleet,
    ):
        for lines in (count // 3, count):
            _write_lines(Path(folder, str(lines)), lines)
        for _ in range(arguments.rounds):
            for (system, lines), found in runs.items():
                address = fleet.get(Setup(system, "default", 1)).address
                found.append(_run(pythons[system], address, Path(folder, str(lines)), lines))
    medians = {key: Run(*map(median, zip(*found, strict=True))) for key, found in runs.items()}
    rows = [
        [system, f"{lines:,}", f"{rate:,.0f}", f"{cpu:.2f}", f"{peak:.0f}"]
        for (system, lines), (rate, cpu, peak) in medians.items()
    ]
    print(table(["`logd produce -K :`", "lines", "lines/s", "CPU, µs", "peak MiB"], rows))
    if arguments.baseline:
        ratio = (
            medians["logd", count].lines_per_second / medians["baseline", count].lines_per_second
        )
        print(f"\n{ratio:.2f} times the baseline's rate")


if __name__ == "__main__":
    run_interruptibly(main)
