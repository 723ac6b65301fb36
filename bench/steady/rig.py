"""The servers and topics of the steady benchmark, and one round of each workload on them."""

from __future__ import annotations

import shlex
import subprocess
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, field, replace
from itertools import count

from logd_client import Admin, Consumer, Producer, TopicPartition

from bench import interpreters
from bench.drivers.steady import paced_count, warm_count
from bench.figures import COMPILING_CORES
from bench.fleet import Fleet, Setup
from bench.runner import Figures
from bench.runs import RunError, Running, Worker
from bench.steady.cells import Cell, Lane
from bench.steal import Steal
from bench.task import Outcome, Task
from bench.warm_up import WarmUp
from tools.processes import Processes, kill_group

_KEY_BYTES = 16
_WARM_SECONDS = 0.5
_LONE_RATE = 20
#: A median wait of ten times the linger is spent in a backlog.
_SATURATED_MS = 50


@dataclass(frozen=True)
class Load:
    """The options that all cells of a run share."""

    rate: float
    job_rate: float
    size: int
    seconds: float
    restart_mib: float
    warm_up_limit: float
    #: Settings of logd's topics.
    config: dict[str, str] = field(default_factory=dict)
    #: A command that runs beside each timed part, once for each node of logd.
    profile: str = ""
    idempotent: bool = False


class Rig:
    """Its methods raise NotToBeHadError, ServerError, RunError, LogdError or OSError."""

    def __init__(
        self,
        fleet: Fleet,
        load: Load,
        versions: dict[str, str],
        *,
        kafka_ports: bool,
        job_sender: str = "steady_jobs",
    ) -> None:
        self._versions = versions
        self._fleet, self._load, self._kafka_ports = fleet, load, kafka_ports
        self._job_drivers = {"produce": job_sender, "consume": "steady_jobs"}
        self._topics: dict[tuple[Setup, bool], Task] = {}
        self._last: Cell | None = None
        self._numbers = count()

    def _setup(self, cell: Cell, lane: Lane) -> Setup:
        suffix = "-kafka" * (self._kafka_ports and lane.server != "kafka")
        return Setup(lane.server + suffix, "default", cell.nodes)

    def server(self, cell: Cell, lane: Lane) -> Running:
        return self._fleet.get(self._setup(cell, lane))

    def switch_to(self, cell: Cell, lanes: Iterable[Lane]) -> None:
        """Keep the servers and topics that this cell can use, and nothing that would disturb it."""
        last, self._last = self._last, cell
        shared = {cell.kind, last.kind if last else ""} <= {"ack", "group", "lone"}
        setups = {self._setup(cell, lane) for lane in lanes if shared}
        self._fleet.keep_only(setups)
        for key, task in list(self._topics.items()):
            if key[0] not in setups:
                del self._topics[key]
            elif task.partitions != cell.partitions:
                self._delete(key[0], self._topics.pop(key))

    def _delete(self, setup: Setup, task: Task) -> None:
        if setup.system == "kafka":
            on_kafka(replace(task, role="delete"))
        else:
            with Admin(task.address) as admin:
                admin.delete_topic(task.topic)
        self._fleet.get(setup).processes.settle()

    def _task(self, cell: Cell, lane: Lane) -> Task:
        """The producer's task, on a topic that exists."""
        server, load = self.server(cell, lane), self._load
        if (key := (self._setup(cell, lane), lane.synced)) not in self._topics:
            task = Task(
                role="produce",
                address=server.processes.grpc_address or server.address,
                topic=f"steady-{next(self._numbers)}",
                api="",
                size=load.size,
                key_bytes=_KEY_BYTES,
                partitions=cell.partitions,
                replicas=cell.nodes,
                seconds=load.seconds,
                warm_seconds=_WARM_SECONDS,
                rate=load.job_rate if cell.has_queues else load.rate,
                tuned=False,
                idempotent=load.idempotent,
            )
            if lane.server == "kafka":
                config = {"flush.messages": "1"} if lane.synced else {}
                on_kafka(replace(task, role="create", config=config))
            else:
                create(replace(task, config=load.config), queues=cell.has_queues)
            server.processes.settle()
            self._topics[key] = task
        task = replace(self._topics[key], rate=cell.rate or self._topics[key].rate)
        return replace(task, address=server.address) if lane.confluent else task

    def prepare(self, cell: Cell, lane: Lane, say: Callable[[str], None]) -> None:
        """Start the server and create the topic. A new JVM gets uncounted rounds until it has
        compiled this work and needs no less CPU for it."""
        task, server = self._task(cell, lane), self.server(cell, lane)
        if cell.kind == "idle-partitions":
            # A partition that has never held a record may cost less than one that has.
            self._run(cell, lane, replace(task, seconds=0.1, warm_seconds=0), read=False)
            server.processes.settle()
        if lane.server != "kafka" or server.warm_ups:
            return
        warm_up = WarmUp()
        server.warm_ups["steady"] = warm_up.rounds
        end = time.monotonic() + self._load.warm_up_limit
        while time.monotonic() < end:
            # The JVM compiles what is called often, so the first rounds make many small requests.
            hurried = len(warm_up.rounds) < 2 + cell.nodes
            found = self._run(cell, lane, replace(task, tuned=hurried, linger_ms=0), read=True)
            cores, busy = found["server"], found["compiler"]
            warm_up.add(1 / max(cores, 0.01), compiling=busy > COMPILING_CORES)
            say(f"warming Kafka: {cores:.2f} cores, {busy:.2f} compiling")
            if warm_up.is_over and not hurried:
                return
        say(f"Kafka's warm-up reached its limit, {self._load.warm_up_limit:g} s")

    def measure(self, cell: Cell, lane: Lane) -> Figures:
        """One round. Times are in milliseconds, and CPU in cores."""
        task = self._task(cell, lane)
        match cell.kind:
            case "ack" | "group" | "jobs":
                found = self._run(cell, lane, task, read=cell.kind != "ack")
                is_behind = lane.server == "kafka" and found["producer.p50"] > _SATURATED_MS
                return found | {"saturated": is_behind}
            case "lone":
                task = replace(task, rate=_LONE_RATE, tuned=True, linger_ms=0)
                return self._run(cell, lane, task, read=True)
            case "restart":
                return self._restart(cell, lane, task)
            case _:
                with ExitStack() as stack:
                    used = self._watch(cell, lane, stack)
                    time.sleep(task.seconds)
                    return used()

    def _worker(self, cell: Cell, lane: Lane, task: Task) -> closing[Worker]:
        if lane.confluent:
            return closing(Worker(interpreters.of_peers(), "steady_confluent", task))
        python = self.server(cell, lane).python if lane.server == "baseline" else interpreters.own()
        driver = self._job_drivers[task.role] if cell.has_queues else "steady_logd"
        return closing(Worker(python, driver, task))

    def _run(self, cell: Cell, lane: Lane, task: Task, *, read: bool) -> Figures:
        with ExitStack() as stack:
            workers = {}
            if read:
                reading = replace(task, role="consume")
                workers["consumer"] = stack.enter_context(self._worker(cell, lane, reading))
                workers["consumer"].line()
            workers["producer"] = stack.enter_context(self._worker(cell, lane, task))
            for worker in reversed(workers.values()):
                worker.line()
            used = self._watch(cell, lane, stack)
            for worker in workers.values():
                worker.go()
            outcomes = {who: Outcome.from_json(workers[who].line()) for who in reversed(workers)}
            figures = used()
            if cell.kind == "restart":
                self.server(cell, lane).processes.kill()
            else:
                for worker in workers.values():
                    worker.finish()
        for who, outcome in outcomes.items():
            self._versions |= outcome.versions
            waits = outcome.latency.summary_ms()
            figures |= {f"{who}.{share}": waits[share] for share in ("p50", "p99")}
            figures[who] = outcome.cpu_seconds / outcome.seconds
        ours = sum(figures[who] for who in ("server", *outcomes))
        figures["others"] = max(figures.pop("machine") - ours, 0)
        late = outcomes["producer"].lateness_ms
        return figures | {f"late.{share}": late[share] for share in ("p50", "p99")}

    def _watch(self, cell: Cell, lane: Lane, stack: ExitStack) -> Callable[[], Figures]:
        """Start the profilers and the clocks. The function returns the server's use since then."""
        processes = self.server(cell, lane).processes
        profile(self._load.profile * (lane.server != "kafka"), processes, stack)
        return watch(processes)

    def _restart(self, cell: Cell, lane: Lane, task: Task) -> Figures:
        """From the start of killed nodes until every partition has acknowledged a record."""
        seconds = self._load.restart_mib * 2**20 / task.size / task.rate
        task = replace(task, seconds=max(seconds, 0.1))
        processes = self.server(cell, lane).processes
        wanted = _stored(task) + warm_count(task) + paced_count(task) + task.partitions
        self._run(cell, lane, task, read=False)
        begin = time.monotonic()
        processes.start_again()
        for address in task.address.split(","):
            processes.wait_for_port(int(address.rpartition(":")[2]))
        producer: Producer[bytes, bytes] = Producer(task.address)
        with producer:
            for sent in [producer.send(task.topic, b"", partition=n) for n in task.own_partitions]:
                sent.result()
            seconds = time.monotonic() - begin
        if (stored := _stored(task)) != wanted:
            raise RunError(f"{wanted} records were acknowledged, but {stored} are stored")
        return {"start": 1e3 * seconds}


def profile(command: str, processes: Processes, stack: ExitStack) -> None:
    """Start the command, if there is one, for each node's `{pid}`. The stack waits for them."""
    for pid in processes.pids if command else ():
        words = shlex.split(command.replace("{pid}", str(pid)))
        profiler = subprocess.Popen(words, start_new_session=True)
        stack.callback(kill_group, profiler)
        stack.callback(profiler.wait)


def watch(processes: Processes) -> Callable[[], Figures]:
    """Start the clocks. The function returns the use since then, in cores."""
    compiler, cpu = processes.compiler_seconds(), processes.cpu_seconds()
    steal, begin = Steal(), time.monotonic()

    def used() -> Figures:
        seconds = time.monotonic() - begin
        processes.check()
        return {
            "server": (processes.cpu_seconds() - cpu) / seconds,
            "compiler": (processes.compiler_seconds() - compiler) / seconds,
            "steal": steal.percent(),
            "machine": steal.busy_seconds() / seconds,
        }

    return used


def on_kafka(task: Task) -> None:
    with closing(Worker(interpreters.of_peers(), "steady_confluent", task)) as worker:
        worker.finish()


def create(task: Task, *, queues: bool) -> None:
    with Admin(task.address) as admin, ThreadPoolExecutor(8) as pool:

        def create_topic(name: str, partitions: int, config: dict[str, str]) -> None:
            admin.create_topic(
                name, partitions=partitions, replication_factor=task.replicas, config=config
            )

        def create_queue(number: int) -> None:
            create_topic(f"{task.topic}-{number}", 1, {**task.config, "queue": "true"})
            admin.queue(f"{task.topic}-{number}").counts()

        if queues:
            list(pool.map(create_queue, task.own_partitions))
        else:
            create_topic(task.topic, task.partitions, task.config)
            _stored(task)


def _stored(task: Task) -> int:
    """The records in the topic. Returns when the leader of every partition has answered."""
    partitions = [TopicPartition(task.topic, number) for number in task.own_partitions]
    with Consumer(bootstrap_servers=task.address) as consumer:
        return sum(consumer.end_offsets(partitions).values())
