"""The servers and topics of the lanes, and one round of each lane on them."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import replace
from itertools import count
from typing import NamedTuple

from bench import install, interpreters
from bench.drivers.copying import SOURCE
from bench.figures import COMPILING_CORES
from bench.fleet import Fleet
from bench.runner import Figures
from bench.runs import Worker
from bench.steady import rig as steady
from bench.task import Outcome, Task
from bench.transactions.aborted import AbortedLog
from bench.transactions.lanes import LANES, Run
from bench.transactions.outbox import Relay
from bench.warm_up import WarmUp
from tools.processes import Processes

RECORD_BYTES = 100
_PARTITIONS = 3
_WARM_SECONDS = 0.2


class Load(NamedTuple):
    """The options that all lanes of a run share."""

    seconds: float
    records: int
    rows: int
    aborted: int
    warm_up_limit: float


class Rig:
    """Its methods raise NotToBeHadError, ServerError, RunError, LogdError or OSError."""

    def __init__(self, fleet: Fleet, load: Load, versions: dict[str, str]) -> None:
        self._versions = versions
        self._fleet, self._load = fleet, load
        self._stack = ExitStack()
        self._rounds: dict[Run, Callable[[], Figures]] = {}
        #: The servers that have the source.
        self._filled: set[Processes] = set()
        self._relay: Relay | None = None
        self._numbers = count()
        self._jvm_is_cold = False

    def close(self) -> None:
        """End what a group has started besides its servers."""
        self._stack.close()
        self._relay = None

    def prepare(self, run: Run, say: Callable[[str], None]) -> None:
        """Start what the lane needs, fill its source, and warm a JVM."""
        group = LANES[run.lane].group
        if group == "index":
            self._rounds[run] = AbortedLog(
                self._load.aborted, long=run.lane == "aborted-long"
            ).measure
        elif group == "outbox":
            self._prepare_relay(run)
        elif group == "lone":
            lane = LANES[run.lane]
            api = "transaction" if lane.transactional else "send"
            task = self._task(run, "produce", f"lone-{run.lane}", api)
            task = replace(task, rate=1000 / lane.pause_ms if lane.pause_ms else 0.0)
            steady.create(task, queues=False)
            self._rounds[run] = lambda: self._waits(run, task)
        else:
            self._fill(run)
            self._rounds[run] = lambda: self._copy(run)
            if run.lane == "kafka":
                self._versions["Kafka"] = install.KAFKA_VERSION
                self._jvm_is_cold = not self._warm(run, say)

    def measure(self, run: Run) -> Figures:
        """One round. Rates are records a second, waits are in ms, and CPU time is in cores."""
        return self._rounds[run]()

    def _task(self, run: Run, role: str, topic: str, api: str) -> Task:
        server = self._fleet.get(run.setup)
        is_kafkas = role == "fill" or LANES[run.lane].driver == "copy_confluent"
        address = server.address if is_kafkas else server.processes.grpc_address
        task = Task(role, address, topic, api, RECORD_BYTES, replicas=run.nodes)
        if role == "produce":
            return replace(task, seconds=self._load.seconds, warm_seconds=_WARM_SECONDS)
        return replace(task, partitions=_PARTITIONS, records=self._load.records)

    def _prepare_relay(self, run: Run) -> None:
        if self._relay is None:
            self._relay = self._stack.enter_context(Relay.running(self._fleet.get(run.setup)))
            self._versions |= self._relay.versions
        relay, load = self._relay, self._load
        if run.lane == "relay":
            self._rounds[run] = lambda: relay.backlog(load.rows)
        else:
            self._rounds[run] = lambda: relay.lone_rows(load.seconds)

    def _fill(self, run: Run) -> None:
        if (server := self._fleet.get(run.setup).processes) not in self._filled:
            task = self._task(run, "fill", SOURCE, "")
            with closing(Worker(interpreters.of_peers(), "copy_confluent", task)) as worker:
                worker.finish()
            self._filled.add(server)

    def _warm(self, run: Run, say: Callable[[str], None]) -> bool:
        """Uncounted rounds until the JVM has compiled this work. False if the time is up first."""
        end, warm_up = time.monotonic() + self._load.warm_up_limit, WarmUp()
        while time.monotonic() < end:
            found = self._copy(run)
            busy = found["compiler"]
            warm_up.add(found["rate"], compiling=busy > COMPILING_CORES)
            say(f"warming Kafka: {found['rate']:.0f} records a second, {busy:.2f} compiling")
            if warm_up.is_over:
                return True
        say(f"Kafka's warm-up reached its limit, {self._load.warm_up_limit:g} s")
        return False

    def _copy(self, run: Run) -> Figures:
        """Each round has a target and a group of its own."""
        api = "transactions" if LANES[run.lane].transactional else "plain"
        task = self._task(run, "copy", f"copy-{next(self._numbers)}", api)
        outcome, cores = self._work(run, task)
        cold = run.lane == "kafka" and self._jvm_is_cold
        return {"rate": outcome.records / outcome.seconds, **cores, "cold": cold}

    def _waits(self, run: Run, task: Task) -> Figures:
        outcome, cores = self._work(run, task)
        waits = outcome.latency.summary_ms()
        return {"p50": waits["p50"], "p99": waits["p99"], **cores}

    def _work(self, run: Run, task: Task) -> tuple[Outcome, Figures]:
        processes, driver = self._fleet.get(run.setup).processes, LANES[run.lane].driver
        python = interpreters.of_peers() if driver == "copy_confluent" else interpreters.own()
        with closing(Worker(python, driver, task)) as worker:
            worker.line()
            processes.settle()
            used = steady.watch(processes)
            worker.go()
            outcome = Outcome.from_json(worker.line())
            cores = used()
            worker.finish()
        self._versions |= outcome.versions
        client = outcome.cpu_seconds / outcome.seconds
        others = max(cores.pop("machine") - cores["server"] - client, 0)
        return outcome, {**cores, "client": client, "others": others}
