"""A start after SIGKILL against a clean start: `python -m bench.restart [--gib N]`.

One node holds single-record batches in many partitions, and has never stopped cleanly. The storage
engine appends the bulk while the node is down, because a producer would need half an hour. That
leaves no recovery point, so the first start scans everything, and the node writes every point.
A producer then writes to every partition as fast as it can, up to the moment of each kill.

Prints a table, writes restart.json to bench/results, and fails if the ratio exceeds RATIO_MAX.
"""

from __future__ import annotations

import argparse
import json
import shlex
import sys
import time
from datetime import UTC, datetime
from pathlib import Path
from statistics import median

from logd_client import Admin, Consumer, Producer, TopicPartition
from logd_wire import Buffer, WireRecord, encode_batch, read_header

from bench.growth import GIB, RESULTS, Node, Row, node_in, table
from logd.cli.process.platform_info import machine, versions
from logd.storage import DataDirectory, HandleCache, Ledger, LogConfig, RealFiles, open_partition
from tools.interrupts import run_interruptibly

TOPIC = "orders"
VALUE = bytes(100)
RATIO_MAX = 2.0
#: No producer gets this id from the node.
_BULK_PRODUCER_ID = 1 << 40


def _append_bulk(data: Path, bytes_each: int) -> int:
    """Fill each log of a killed node, and leave it as a kill would; return the batches of each."""
    now_ms = int(time.time() * 1000)
    records = [WireRecord(0, now_ms, None, VALUE, ())]
    batches: list[Buffer] = [
        encode_batch(records, producer_id=_BULK_PRODUCER_ID, producer_epoch=0, base_sequence=number)
        for number in range(-(-bytes_each // len(encode_batch(records))))
    ]
    headers = [read_header(batch) for batch in batches]
    files = RealFiles(data)
    directory, ledger = DataDirectory.open_stopped(files), Ledger.open(files, "ledger")
    for key in directory.partitions():
        handles = HandleCache(files)
        log = open_partition(directory, ledger, key, LogConfig(), now_ms=now_ms, handles=handles)
        log.append_run(batches, headers, max(log.leader_epoch, 0), now_ms)
        if (sync := log.prepare_sync()) is not None:
            sync.run()
            log.complete_sync(sync)
        ledger.append({key: log.durable_end})
        log.close(clean=False)
    ledger.sync()
    ledger.close()
    directory.close(clean=False)
    return len(batches)


def _produce(node: Node, partitions: int, seconds: float) -> int:
    """Send batches of one record to all partitions in turn; return how many each got."""
    until, turns = time.monotonic() + seconds, 0
    with Producer(node.address) as producer:
        while time.monotonic() < until:
            for partition in range(partitions):
                producer.send(TOPIC, VALUE, partition=partition)
            producer.flush()
            turns += 1
    return turns


def _start(node: Node, after: str, partitions: int, end: int) -> Row:
    """Start the node, and measure until every partition has told its end."""
    begin = time.monotonic()
    node.start()
    with Consumer(bootstrap_servers=node.address) as consumer:
        ends = consumer.end_offsets([TopicPartition(TOPIC, each) for each in range(partitions)])
    seconds, cpu_seconds = time.monotonic() - begin, node.processes.cpu_seconds()
    if set(ends.values()) != {end}:
        raise SystemExit(f"after {after}, logs end at {sorted(set(ends.values()))}, not at {end}")
    return {"after": after, "seconds": round(seconds, 2), "cpu seconds": round(cpu_seconds, 2)}


def starts(
    directory: Path | None, partitions: int, gib: float, seconds: float, rounds: int
) -> list[Row]:
    """A row for each start."""
    with node_in(directory, "default") as node:
        with Admin(node.address) as admin:
            admin.create_topic(TOPIC, partitions=partitions)
        node.settle()
        node.processes.kill()
        end = _append_bulk(node.processes.folder / "data-1", int(gib * GIB) // partitions)
        rows = [_start(node, "the fill", partitions, end) | {"batches/s": ""}]
        # A node that had taken the bulk itself would have written its points along the way.
        time.sleep(seconds)
        for _ in range(rounds):
            turns = _produce(node, partitions, seconds)
            node.processes.kill()
            end += turns
            rate = {"batches/s": round(turns * partitions / seconds)}
            rows.append(_start(node, "a kill", partitions, end) | rate)
        for _ in range(rounds):
            node.stop()
            rows.append(_start(node, "a clean stop", partitions, end))
    return rows


def ratio(rows: list[Row], figure: str) -> float:
    """The median after a kill, over that after a clean stop."""
    killed, clean = (
        median(row[figure] for row in rows if row["after"] == after)
        for after in ("a kill", "a clean stop")
    )
    return round(float(killed / clean), 2)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.restart",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--partitions", type=int, default=1_000)
    parser.add_argument("--gib", type=float, default=4.0, help="in all partitions together")
    parser.add_argument("--seconds", type=float, default=25.0, help="of writing before each kill")
    parser.add_argument("--rounds", type=int, default=3, help="starts of each kind")
    parser.add_argument("--out", type=Path, default=RESULTS, help="folder for restart.json")
    parser.add_argument("--data-dir", type=Path, help="where the node puts its data")
    given = parser.parse_args()
    if min(given.partitions, given.gib, given.seconds, given.rounds) <= 0:
        parser.error("--partitions, --gib, --seconds and --rounds must be above 0")
    rows = starts(given.data_dir, given.partitions, given.gib, given.seconds, given.rounds)
    ratios = {figure: ratio(rows, figure) for figure in ("seconds", "cpu seconds")}
    print(table([*rows, {"after": "kill / clean stop", **ratios}]))
    document = {
        "date": datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"),
        "command": shlex.join(["python", "-m", "bench.restart", *sys.argv[1:]]),
        "machine": machine(),
        "versions": versions(),
        "starts": rows,
        "ratios": ratios,
    }
    given.out.mkdir(parents=True, exist_ok=True)
    (given.out / "restart.json").write_text(json.dumps(document, indent=1) + "\n")
    if max(ratios.values()) > RATIO_MAX:
        raise SystemExit(f"a start after a kill takes more than {RATIO_MAX:g} clean starts")


if __name__ == "__main__":
    run_interruptibly(main)
