"""`python -m bench.alone`: rows of `logd bench`; JSON and one page in bench/results."""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from bench.figures import Document
from bench.interpreters import ROOT
from bench.sheet import goal_table, judged, spaced, table

RESULTS = ROOT / "bench" / "results"
LOGD = (sys.executable, "-m", "logd")


class Row(NamedTuple):
    """One run of `logd bench`."""

    name: str
    arguments: str
    #: A figure of the result, a relation and a bound.
    goal: tuple[str, str, float] | None = None


def _cpu(us: float) -> tuple[str, str, float]:
    return ("client_cpu_us_per_record", "≤", us)


_HALF_OF_BARE = ("ratio_to_bare", "≥", 0.5)

ROWS: tuple[Row, ...] = (
    Row(
        "produce-1KiB",
        "produce --size 1024 --records 300000 --api send_many --batch-size 262144",
        _HALF_OF_BARE,
    ),
    Row("consume-1KiB", "consume --size 1024 --records 300000 --batch-size 262144", _HALF_OF_BARE),
    Row("send-100B", "produce --size 100", _cpu(4)),
    Row("send-100B-key", "produce --size 100 --key-bytes 10", _cpu(6)),
    Row("send_many-100B", "produce --size 100 --api send_many --records 2000000", _cpu(2)),
    Row("getmany-100B", "consume --size 100 --records 2000000", _cpu(2.5)),
    Row("iterate-100B", "consume --size 100 --api iterate"),
    Row("send-100B-acks1", "produce --size 100 --acks 1"),
    Row("send-100B-acks0", "produce --size 100 --acks 0"),
    Row("send-100B-zstd", "produce --size 100 --compression zstd"),
    *(
        Row(f"send-100B-{count}-partitions", f"produce --size 100 --partitions {count}")
        for count in (10, 100, 1000)
    ),
    *(
        Row(f"getmany-100B-{count}-partitions", f"consume --size 100 --partitions {count}")
        for count in (10, 100, 1000)
    ),
    Row("e2e-100B-1000-a-second", "e2e --size 100 --rate 1000 --records 10000"),
    Row("e2e-100B-20000-a-second", "e2e --size 100 --rate 20000 --records 200000"),
)


def run(row: Row) -> Document:
    """One run in a process of its own; raises CalledProcessError when it fails."""
    command = [*LOGD, "bench", *row.arguments.split(), "--json", "--no-progress"]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True)
    result = json.loads(done.stdout)
    assert isinstance(result, dict)
    return result


def startup_seconds() -> float:
    """How long `logd --help` takes, best of five."""
    samples = []
    for _ in range(5):
        started = time.perf_counter()
        subprocess.run([*LOGD, "--help"], stdout=subprocess.DEVNULL, check=True)
        samples.append(time.perf_counter() - started)
    return min(samples)


def selected(only: Sequence[str]) -> list[Row]:
    """Rows whose name contains one of the words; all without words."""
    return [row for row in ROWS if not only or any(word in row.name for word in only)]


def _cells(row: Row, result: Document) -> list[str]:
    ratios = (result[name] for name in ("ratio_to_bare", "ratio_to_raw"))
    waits = (result.get(f"latency_ms_{share}") for share in ("p50", "p99"))
    return [
        row.name,
        f"`{row.arguments}`",
        spaced(result["records_per_second"]),
        f"{result['megabytes_per_second']:.1f}",
        f"{result['client_cpu_us_per_record']:.2f}",
        *("" if each is None else f"{each:.2f}" for each in (*ratios, *waits)),
    ]


def page(results: Sequence[tuple[Row, Document]], startup_s: float, date: str) -> str:
    """The text of report.md."""
    machine, versions = results[0][1]["machine"], results[0][1]["versions"]
    heads = ["Run", "`logd bench …`", "records/s", "MB/s", "client CPU, µs a record"]
    heads += ["times bare", "times raw", "p50, ms", "p99, ms"]
    goals = [
        [row.name, row.goal[0], *judged(result[row.goal[0]], *row.goal[1:])]
        for row, result in results
        if row.goal
    ]
    parts = [
        "# Throughput and latency",
        f"Measured {date} by `python -m bench.alone` on {machine['cores']} cores of "
        f"{machine['processor']}, "
        f"{machine['memory_bytes'] / 2**30:.0f} GiB, Linux {machine['kernel']}; "
        + ", ".join(f"{name} {version}" for name, version in versions.items())
        + ". Node, client and bare stream share the cores; the load was "
        f"{machine['load_1m']} before the end of the first run.",
        "MB/s counts keys and values. CPU is that of the client's process, all its threads. "
        "*Bare* is the same payloads, in the same protobuf messages, over a gRPC stream that does "
        "nothing with them; *raw* the same as raw bytes, without protobuf.",
        table(heads, [_cells(*each) for each in results], labels=2),
        goal_table(["Goal", "figure"], goals),
        f"`logd --help` takes {startup_s * 1000:.0f} ms (best of five).",
    ]
    return "\n\n".join(filter(None, parts)) + "\n"


def main() -> None:
    """Measure, and write what was measured."""
    parser = argparse.ArgumentParser(prog="python -m bench.alone", description=__doc__)
    parser.add_argument("only", nargs="*", help="run only rows whose name contains one of these")
    parser.add_argument("--out", type=Path, default=RESULTS, help="folder for the results")
    arguments = parser.parse_args()
    rows = selected(arguments.only)
    if not rows:
        parser.error("no row has such a name; there are " + ", ".join(row.name for row in ROWS))
    arguments.out.mkdir(parents=True, exist_ok=True)
    results = []
    for row in rows:
        print(f"{row.name}: logd bench {row.arguments}", flush=True)
        result = run(row)
        results.append((row, result))
        text = json.dumps({"name": row.name, **result}, indent=2) + "\n"
        (arguments.out / f"{row.name}.json").write_text(text)
    report = arguments.out / "report.md"
    date = datetime.now(UTC).strftime("%Y-%m-%d")
    report.write_text(page(results, startup_seconds(), date))
    print(f"\n{report.read_text()}\nsee {report}")


if __name__ == "__main__":
    main()
