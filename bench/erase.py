"""What erasing a key costs: `python -m bench.erase`.

One node gets a topic of the given size, and another ten times as much. Each erases a key whose
records are spread over one partition. The first then erases another, while producers write.
"""

from __future__ import annotations

import argparse
import os
import time
from contextlib import closing, suppress
from pathlib import Path
from statistics import median
from typing import NamedTuple

from logd_client import Admin, Producer
from logd_wire.limits import MIB

from bench import options
from bench.crowd.load import Place
from bench.crowd.topics import Topics
from bench.fleet import Fleet, Setup
from bench.producers.generator import PRODUCERS, Generator, build
from bench.runs import RunError, Running
from tools.interrupts import run_interruptibly

_PARTITIONS, _VALUE_BYTES, _CUSTOMERS = 12, 1_000, 10_000
#: The wait for readers of replaced files would hide the growth with the size.
_CONFIG = {"file.delete.delay.ms": "100"}
_LOOK_S = 0.05
_TRIALS, _TRIAL_S = 5, 2


class Cost(NamedTuple):
    seconds: float
    #: The most that the node and its cleaner have held meanwhile.
    memory_mib: float


def _fill(server: Running, topic: str, mib: int) -> None:
    value = os.urandom(_VALUE_BYTES)
    with Producer(server.processes.grpc_address, compression_type="none") as producer:
        for number in range(mib * MIB // _VALUE_BYTES):
            producer.send(topic, value, key=b"customer%d" % (number % _CUSTOMERS))


def _memory_mib(pid: int) -> float:
    pages = 0
    with suppress(OSError):
        threads = Path(f"/proc/{pid}/task").glob("*/children")
        pids = [pid, *(child for each in threads for child in each.read_text().split())]
        pages = sum(int(Path(f"/proc/{each}/statm").read_text().split()[1]) for each in pids)
    return pages * os.sysconf("SC_PAGE_SIZE") / MIB


def _erase(server: Running, admin: Admin, topic: str) -> Cost:
    begin, memory_mib = time.monotonic(), 0.0
    admin.erase_keys(topic, ["customer7"], wait=False)
    while admin.list_erasures(topic):
        memory_mib = max(memory_mib, _memory_mib(server.processes.pids[0]))
        time.sleep(_LOOK_S)
    return Cost(time.monotonic() - begin, memory_mib)


def _rates(server: Running, admin: Admin, places: list[Place]) -> tuple[float, float]:
    """Of producers alone, and during an erasure."""
    with closing(Generator(build(server.processes.folder), places, PRODUCERS)) as generator:
        generator.visit_all()
        alone = [generator.trial(_TRIAL_S)["rate"] for _ in range(_TRIALS)]
        admin.erase_keys(places[0].topic, ["customer8"], wait=False)
        beside = [generator.trial(_TRIAL_S)["rate"] for _ in range(_TRIALS)]
    if not admin.list_erasures(places[0].topic):
        raise RunError("the erasure has ended before the producers: raise --mib")
    return median(alone), median(beside)


def _measure(data_dir: Path, mib: int, *, with_producers: bool) -> Cost:
    with closing(Fleet(data_dir)) as fleet:
        server = fleet.get(Setup("logd"))
        places = Topics(server).places("kafka", "erase", _PARTITIONS)
        with Admin(server.processes.grpc_address) as admin:
            admin.alter_topic_config(topic := places[0].topic, _CONFIG)
            _fill(server, topic, mib)
            fleet.rest(server)
            cost = _erase(server, admin, topic)
            print(f"{mib} MiB: {cost.seconds:.1f} s, in {cost.memory_mib:.0f} MiB", flush=True)
            if with_producers:
                alone, beside = _rates(server, admin, list(places))
                print(f"producers keep {beside / alone:.2f} of {alone:.0f} requests a second")
    return cost


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.erase", description=__doc__)
    parser.add_argument("--mib", type=options.above_zero(int), default=1024, help="default: 1024")
    parser.add_argument("--data-dir", type=Path, help="where the nodes put their data")
    arguments = parser.parse_args()
    data_dir = arguments.data_dir or options.disk()
    small = _measure(data_dir, arguments.mib, with_producers=True)
    large = _measure(data_dir, 10 * arguments.mib, with_producers=False)
    time_ratio, memory_ratio = (big / little for big, little in zip(large, small, strict=True))
    print(
        f"ten times the size: {time_ratio:.1f} times as long, {memory_ratio:.2f} times the memory"
    )


if __name__ == "__main__":
    run_interruptibly(main)
