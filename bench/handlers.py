"""What `Consumer.run(handler, concurrency=N)` gains and costs, on one partition with 1 000 keys.

waiting  a handler that waits 50 ms, with and without the option
no-op    a handler that does nothing, with and without the option
stuck    the consumer's memory while the first record's handler hangs, and after its release
sends    a handler that forwards with `send`, and one that sends nothing, beside `--baseline`
"""

from __future__ import annotations

import asyncio
import itertools
import json
import multiprocessing
import os
import subprocess
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from logd_client import Admin, Consumer, Producer, ProducerRecord, Record, TopicPartition, aio

from bench import interpreters
from bench.drivers.forwarding import OUTPUT, Order
from bench.drivers.worker import memory_bytes
from bench.fleet import Fleet, Setup
from bench.runner import at_least, parser_of
from bench.runs import RunError
from bench.sheet import goal_table, judged, rounded, spaced, table
from tools.interrupts import run_interruptibly

TOPIC = "handlers"
VALUE = b"v" * 100
WAIT_S = 0.05
PARTS = ("waiting", "no-op", "stuck")
#: The records of a turn of `sends`, by its concurrency.
SENDS_RECORDS = {1: 300_000, 32: 20_000}


class Lane(NamedTuple):
    """A way to call `run`. `goal`: how many times as fast the option makes a waiting handler."""

    consumer: str
    handler: str
    concurrency: int
    goal: int

    def cells(self) -> list[str]:
        return [f"`{self.consumer}`", self.handler, str(self.concurrency)]


HEADS = ("consumer", "handler", "concurrency")
LANES = (
    Lane("Consumer", "function", 32, 28),
    Lane("Consumer", "coroutine", 500, 300),
    Lane("aio.Consumer", "coroutine", 500, 300),
)


def _fill(address: str, count: int, keys: int) -> None:
    distinct: list[Any] = [ProducerRecord(VALUE, b"user-%04d" % n) for n in range(keys)]
    records = itertools.cycle(distinct)
    with Admin(address) as admin, Producer(address) as producer:
        admin.create_topic(TOPIC, partitions=1)
        for sent in range(0, count, 1_000):
            producer.send_many(TOPIC, itertools.islice(records, min(1_000, count - sent)))
    with Consumer(bootstrap_servers=address) as consumer:
        (stored,) = consumer.end_offsets([TopicPartition(TOPIC, 0)]).values()
    if stored != count:
        raise RunError(f"{stored} of {count} records are stored")


def _consumer(lane: Lane, address: str) -> Any:
    """The only member of a new group."""
    kind: Any = Consumer if lane.consumer == "Consumer" else aio.Consumer
    group = f"handlers-{time.time_ns():x}"
    return kind(TOPIC, bootstrap_servers=address, group_id=group, auto_offset_reset="earliest")


def _run(consumer: Any, handler: Callable[[Any], object], **options: int) -> None:
    async def on_loop() -> None:
        async with consumer:
            await consumer.run(handler, **options)

    if isinstance(consumer, aio.Consumer):
        asyncio.run(on_loop())
    else:
        with consumer:
            consumer.run(handler, **options)


class Turn:
    """A handler that counts its calls, and ends the run after `seconds` or `records`."""

    def __init__(self, consumer: Any, wait_s: float, seconds: float, records: int) -> None:
        self._consumer, self._wait_s = consumer, wait_s
        self._seconds, self._records = seconds, records
        self._calls = itertools.count(1)
        self._began = self._ended = 0.0

    def function(self, _: object) -> None:
        self._began = self._began or time.perf_counter()
        if self._wait_s:
            time.sleep(self._wait_s)
        self._count()

    async def coroutine(self, _: object) -> None:
        self._began = self._began or time.perf_counter()
        if self._wait_s:
            await asyncio.sleep(self._wait_s)
        self._count()

    def _count(self) -> None:
        self._ended = time.perf_counter()
        if next(self._calls) == self._records or self._ended - self._began > self._seconds:
            self._consumer.wakeup()

    def rate(self, handler: str, **options: int) -> float:
        """Calls a second, from the start of the first to the end of the last."""
        _run(self._consumer, getattr(self, handler), **options)
        return (next(self._calls) - 1) / (self._ended - self._began)


def _rates(address: str, wait_s: float, seconds: float, records: int, rounds: int) -> str:
    def one_round(lane: Lane) -> tuple[float, float, float]:
        plain = Turn(_consumer(lane, address), wait_s, seconds / 4, records).rate(lane.handler)
        turn = Turn(_consumer(lane, address), wait_s, seconds, records)
        concurrent = turn.rate(lane.handler, concurrency=lane.concurrency)
        return plain, concurrent, concurrent / plain

    found = [{lane: one_round(lane) for lane in LANES} for _ in range(rounds)]
    rows = []
    for lane in LANES:
        plain, concurrent, ratio = map(median, zip(*(each[lane] for each in found), strict=True))
        verdict = judged(ratio, "≥", lane.goal) if wait_s else [f"{ratio:.2f}"]
        rows.append([*lane.cells(), rounded(plain), rounded(concurrent), *verdict])
    heads = [*HEADS, "records/s without", "records/s with"]
    return goal_table(heads, rows) if wait_s else table([*heads, "ratio"], rows, labels=2)


class Stuck:
    """A handler that hangs at offset 0, checks each key's order, and samples the memory."""

    def __init__(self, consumer: Any, seconds: float, records: int, keys: int) -> None:
        self._consumer, self._seconds, self._records = consumer, seconds, records
        self._expected = list(range(keys))
        self._began = time.perf_counter()
        self._handled = 0
        self._state = "stuck"
        self.rows: list[list[str]] = []

    def sample(self, moment: str) -> None:
        seconds = time.perf_counter() - self._began
        mib = [f"{memory_bytes(name) / 2**20:.0f}" for name in ("VmRSS", "VmHWM")]
        self.rows.append([moment, f"{seconds:.1f}", spaced(self._handled), *mib])

    async def _hang(self) -> None:
        """Until no other record has been handled for `seconds`."""
        before = -1
        while before != self._handled:
            before = self._handled
            await asyncio.sleep(self._seconds)
        self.sample("stuck, nothing else runs")
        self._state = "released"

    async def handle(self, record: Record[Any, Any]) -> None:
        if record.offset == 0:
            await self._hang()
        keys = len(self._expected)
        if record.offset != (expected := self._expected[record.offset % keys]):
            raise RunError(f"{record.key!r}: offset {record.offset} came instead of {expected}")
        self._expected[record.offset % keys] += keys
        self._handled += 1
        if self._handled == self._records:
            self.sample("all handled")
            self._consumer.wakeup()
        elif self._handled % -(-self._records // 5) == 0:
            self.sample(self._state)


def _memory(address: str, seconds: float, records: int, keys: int) -> str:
    lane = LANES[-1]
    consumer = _consumer(lane, address)
    stuck = Stuck(consumer, seconds, records, keys)
    stuck.sample("before the run")
    _run(consumer, stuck.handle, concurrency=lane.concurrency)
    return table(["moment", "s", "handled", "resident MiB", "peak MiB"], stuck.rows)


def _driver(python: interpreters.Interpreter) -> subprocess.Popen[str]:
    return subprocess.Popen(
        python.command("bench.drivers.forwarding"),
        env=os.environ | python.environment(),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )


def _ask(driver: subprocess.Popen[str], order: Order) -> list[float]:
    assert driver.stdout is not None
    print(json.dumps(order), file=driver.stdin, flush=True)
    if not (line := driver.stdout.readline()):
        raise RunError(f"the driver has failed at {order}")
    return list(json.loads(line))


def _compared(drivers: list[subprocess.Popen[str]], order: Order, rounds: int) -> list[str]:
    """A row of the table. The baseline is the first driver, and begins every other round."""
    found = []
    for number in range(rounds):
        rates = {each: _ask(each, order) for each in drivers[:: -1 if number % 2 else 1]}
        (base, base_cpu), (own, own_cpu) = (rates[each] for each in drivers)
        found.append((base, own, own_cpu / base_cpu, own / base))
    base, own, by_cpu, ratio = map(median, zip(*found, strict=True))
    return [
        "`aio.Consumer`" if order.is_asyncio else "`Consumer`",
        "forwards" if order.forwards else "sends nothing",
        str(order.concurrency),
        rounded(base),
        rounded(own),
        f"{by_cpu:.2f}",
        f"{min(each[-1] for each in found):.2f} to {max(each[-1] for each in found):.2f}",
        *judged(ratio, "≥", 0.8 if order.forwards else 1),
    ]


def _sends(address: str, baseline: Path, records: int, rounds: int) -> str:
    with Admin(address) as admin:
        admin.create_topic(OUTPUT, partitions=1)
    orders = [
        Order(address, TOPIC, min(records, most), is_asyncio, concurrency, forwards)
        for forwards in (True, False)
        for concurrency, most in SENDS_RECORDS.items()
        for is_asyncio in (False, True)
    ]
    other = interpreters.driving_checkout(baseline)
    with _driver(other) as base, _driver(interpreters.own()) as own:
        rows = [_compared([base, own], order, rounds) for order in orders]
    heads = "baseline's records/s", "records/s", "ratio by CPU time", "ratios of the rounds"
    return goal_table([*HEADS, *heads], rows)


def _report(title: str, measure: Callable[..., str], *arguments: object) -> None:
    """Measure in a new process, which has no freed memory to reuse."""
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        print(f"{title}\n\n{pool.apply(measure, arguments)}\n", flush=True)


def main() -> None:
    about = "another revision; with it, `sends` is the default part"
    parser = parser_of("bench.handlers", __doc__, rounds=3, out=False, baseline=about)
    add = parser.add_argument
    add("--only", nargs="+", choices=[*PARTS, "sends"])
    add("--records", type=at_least(1), default=1_000_000, help="behind the stuck one")
    add("--keys", type=at_least(1), default=1_000, help="the goals are for the default")
    add("--seconds", type=at_least(0.01, float), default=2.0, help="of a turn")
    options = parser.parse_args()
    options.only = options.only or (["sends"] if options.baseline else PARTS)
    if "sends" in options.only and not options.baseline:
        parser.error("--only sends needs --baseline CHECKOUT")
    seconds, records, rounds = options.seconds, options.records + 1, options.rounds
    with closing(Fleet(None, None)) as fleet:
        address = fleet.get(Setup("logd", "default", 1)).address
        _fill(address, records, options.keys)
        if "waiting" in options.only:
            _report("A handler that waits 50 ms", _rates, address, WAIT_S, seconds, records, rounds)
        if "no-op" in options.only:
            _report("A handler that does nothing", _rates, address, 0, seconds / 2, records, rounds)
        if "stuck" in options.only:
            _report("One stuck record", _memory, address, seconds, records, options.keys)
        if "sends" in options.only:
            print(_sends(address, options.baseline, options.records, rounds))


if __name__ == "__main__":
    run_interruptibly(main)
