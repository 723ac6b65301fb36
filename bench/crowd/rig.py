"""One round of each row of the crowd, on servers that stay up and warm between rows."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass

from bench import install, interpreters
from bench.crowd import kafka_admin
from bench.crowd.amqp_links import AmqpReader, AmqpWriter, queues_of
from bench.crowd.kafka_links import KafkaReader
from bench.crowd.load import PATIENCE_S, Crowd, Outcome, Place, Values
from bench.crowd.order import Order
from bench.crowd.plan import Run
from bench.crowd.search import highest
from bench.crowd.tally import Tally
from bench.crowd.topics import Topics
from bench.crowd.writers import PORTS, add_writers
from bench.figures import COMPILING_CORES
from bench.fleet import Fleet, Setup
from bench.runner import Figures, Say
from bench.runs import RunError, Worker
from bench.steady.rig import watch
from bench.warm_up import WarmUp, still_rising

_WARM_S = 0.3
_QUIET_GAP_S = 0.02
#: The unanswered requests of a producer that is alone.
_DEEP_WINDOW = 1_000
#: Kafka takes one request of a connection at a time, and answers the waiting readers within it.
#: With one writer, the readers' times would be those of that writer's backlog.
_WRITERS_TO_READERS = 20
_JOBS_A_CALL = 1_000
_CONNECTIONS_RATE = 3_000
#: Where the first search of a row starts, and below which it gives up.
_START_RATES = {"lone": (8_000, 250), "fanout": (200, 10)}


@dataclass(frozen=True)
class Load:
    """The options that all rows of a session share. `python -m bench.crowd -h` explains them."""

    seconds: float
    size: Sequence[int]
    writers: int
    partitions: int
    rate: float | None
    bound_ms: float
    queues: int
    fanout_bound_ms: float
    port: str
    pipeline: int
    replay_records: int
    visitors: int
    metadata_partitions: int
    crowd: int
    crowd_rate: float
    warm_up_limit: float


class Rig:
    """Its methods raise NotToBeHadError, ServerError, RunError, LogdError or OSError."""

    def __init__(
        self, fleet: Fleet, load: Load, versions: dict[str, str], *, print_pids: bool
    ) -> None:
        self._print_pids = print_pids
        self._fleet, self._load, self._versions = fleet, load, versions
        self._values = Values(*load.size)
        self._topics: dict[Setup, Topics] = {}
        #: The result of each run's last search.
        self._rates: dict[Run, float] = {}
        #: The runs whose warm-up reached its limit.
        self._cold: set[Run] = set()

    def switch_to(self, runs: Sequence[Run]) -> None:
        """End the servers that these runs do not need, except for a warm JVM."""
        self._keep_only({run.setup for run in runs} | {runs[0]._replace(system="kafka").setup})

    def _keep_only(self, setups: set[Setup]) -> None:
        self._fleet.keep_only(setups)
        self._topics = {setup: each for setup, each in self._topics.items() if setup in setups}

    def _of(self, run: Run) -> Topics:
        if run.setup not in self._topics:
            server = self._fleet.get(run.setup)
            self._topics[run.setup] = Topics(server)
            if self._print_pids:
                print(f"{run.name}: pids {server.processes.pids}", flush=True)
        return self._topics[run.setup]

    def prepare(self, run: Run, say: Say) -> None:
        """Delete the last run's topics. A JVM gets uncounted rounds until it has compiled."""
        if run.row != "connections":
            self._of(run).clear()
        if run.system != "kafka":
            return
        self._versions["Kafka"] = install.KAFKA_VERSION
        if not self._of(run).server.warm_ups:
            self._warm_up(run, say)
        end, speeds = time.monotonic() + self._load.warm_up_limit / 5, []
        while True:
            figures = self.measure(run)
            say(f"warming Kafka for {run.name}: {figures['compiler']:.2f} cores compiling")
            is_warm = figures["compiler"] <= COMPILING_CORES
            if run.row == "readers":
                # Lone requests have not warmed this path, and a busy JVM compiles slowly.
                speeds.append([1 / figures["p50"]])
                is_warm = is_warm and not still_rising(speeds)
            if is_warm:
                return
            if time.monotonic() > end:
                self._cold.add(run)
                return

    def _warm_up(self, run: Run, say: Say) -> None:
        """Lone requests as fast as a new JVM takes them, until it gets no faster."""
        topics, end = self._of(run), time.monotonic() + self._load.warm_up_limit
        warm_up = WarmUp()
        topics.server.warm_ups["crowd"] = warm_up.rounds
        places = topics.places("kafka", "warm", self._load.partitions)
        with closing(Crowd()) as crowd:
            for kind in ("kafka", "idempotent"):
                add_writers(crowd, kind, places, 100, self._values, window=1)
            crowd.connect()
            while time.monotonic() < end:
                used, stop = watch(topics.server.processes), time.monotonic() + 3
                acks = crowd.flood(lambda stop=stop: time.monotonic() > stop)  # type: ignore[misc]
                rate, busy = acks.per_second(3), used()["compiler"]
                warm_up.add(rate, compiling=busy > COMPILING_CORES)
                say(f"warming Kafka: {rate:.0f} a second, {busy:.2f} cores compiling")
                if warm_up.is_over:
                    break
            else:
                self._cold.add(run)
                say(f"Kafka's warm-up reached its limit, {self._load.warm_up_limit:g} s")
        topics.clear()

    def measure(self, run: Run) -> Figures:
        """One round. Waits are in ms, `cpu` in µs for a request or delivery, other use in cores."""
        rows: dict[str, Callable[[Run], Figures]] = {
            "connections": self._connections,
            "consumers": self._consumers,
            "fanout": self._fanout,
            "lone": self._lone,
            "readers": self._readers,
            "quiet": self._quiet,
        }
        figures = rows[run.row](run)
        if run.system == "kafka":
            figures["cold"] = run in self._cold
            # What Kafka has left in the page cache must not be written during logd's syncs.
            os.sync()
        self._of(run).server.processes.settle()
        return figures

    def _watch(self, run: Run) -> Callable[[float], Figures]:
        """Start the clocks. The function takes the count of the operations since then."""
        used = watch(self._of(run).server.processes)
        begin, cpu = time.monotonic(), time.process_time()

        def figures(count: float) -> Figures:
            seconds = time.monotonic() - begin
            found = {"load": (time.process_time() - cpu) / seconds} | used()
            found["others"] = max(found.pop("machine") - found["server"] - found["load"], 0)
            return {"cpu": 1e6 * found["server"] * seconds / max(count, 1)} | found

        return figures

    def _offer(self, run: Run, crowd: Crowd, rate: float, bound_s: float = 0) -> Figures:
        """The figures of the deliveries if there are readers, or else of the acknowledgements."""
        seconds, used = self._load.seconds, self._watch(run)
        outcome = crowd.offer(rate, seconds, bound_s=bound_s or float("inf"))
        tally = outcome.deliveries if crowd.readers else outcome.acks
        usage = used(len(tally.waits))
        # A request beyond the bound is waited for here, and has failed if it never comes.
        is_drained = crowd.drain()
        refused = sum(each.errors.total() for each in outcome) + len(crowd.losses)
        return {
            "rate": tally.per_second(seconds) / max(crowd.readers, 1),
            **tally.quantiles_ms(50, 99),
            "failed": refused + (not is_drained) if bound_s else _failed(outcome, crowd),
            "passed": all(each.is_within_bound for each in outcome) and not crowd.losses,
            **usage,
        }

    def _warm(self, crowd: Crowd, rate: float) -> None:
        crowd.connect()
        crowd.offer(rate, _WARM_S)
        crowd.drain()

    def _search(self, run: Run, crowd: Crowd, bound_ms: float) -> Figures:
        """The figures of the best trial that passed, with the failures of all."""
        first, least = _START_RATES[run.row]
        like = run._replace(case="kafka") if run.case == "idempotent" else run
        last = self._rates.get(run) or self._rates.get(like)
        start, trials = self._load.rate or last or first / run.nodes, []
        self._warm(crowd, start / 2)
        if self._load.rate:
            return self._offer(run, crowd, start)

        def passes(rate: float) -> bool:
            trials.append(self._offer(run, crowd, rate, bound_ms / 1e3))
            return bool(trials[-1]["passed"])

        self._rates[run] = highest(passes, start, is_near=bool(last), least=least)
        passed = [each for each in trials if each["passed"]] or [trials[-1] | {"rate": 0}]
        best = max(passed, key=lambda each: each["rate"])
        return best | {"failed": sum(each["failed"] for each in trials), "trials": len(trials)}

    def _lone(self, run: Run) -> Figures:
        port = run.case if run.case in PORTS else "kafka"
        places = self._of(run).places(port, "lone", self._load.partitions)
        with closing(Crowd()) as crowd:
            add_writers(crowd, run.case, places, self._load.writers, self._values)
            return self._search(run, crowd, self._load.bound_ms)

    def _fanout(self, run: Run) -> Figures:
        topics, durable = self._of(run), run.case == "durable"
        place = topics.queues("fanout", self._load.queues, durable=durable, fanout=True)
        if not run.is_logd:
            self._versions["RabbitMQ"] = topics.version
        with closing(Crowd()) as crowd:
            for queue in queues_of(place):
                AmqpReader(crowd, place.address, queue)
            AmqpWriter(crowd, place, self._values, _DEEP_WINDOW, fanout=True, persistent=durable)
            return self._search(run, crowd, self._load.fanout_bound_ms)

    def _lone_partition(self, run: Run, port: str, name: str) -> Place:
        return next(place for place in self._of(run).places(port, name, 1) if place.partitions)

    def _readers(self, run: Run) -> Figures:
        place, rate = self._lone_partition(run, "kafka", "readers"), self._load.rate or 200
        (end,) = kafka_admin.end_offsets(place).values()
        with closing(Crowd()) as crowd:
            add_writers(crowd, "kafka", [place], _WRITERS_TO_READERS, self._values)
            for _ in range(int(run.case)):
                KafkaReader(crowd, place, end)
                crowd.poll(0)
            self._warm(crowd, rate)
            return self._offer(run, crowd, rate)

    def _consumers(self, run: Run) -> Figures:
        place, load = self._lone_partition(run, "grpc", "consumers"), self._load
        order = Order("consumers", [place], load.seconds, int(run.case), load.size)
        python = self._of(run).server.python if run.system == "baseline" else interpreters.own()
        with closing(Worker(python, "crowd_logd", order)) as worker, closing(Crowd()) as crowd:
            add_writers(crowd, "grpc", [place], 1, self._values)
            crowd.connect()
            worker.line()
            used = self._watch(run)
            acks = crowd.offer(load.rate or 50, load.seconds, evenly=True).acks
            worker.go(str(acks.expected))
            found = json.loads(worker.line())
            return _with_workers(used(found.pop("deliveries")) | {"failed": acks.failed}, found)

    def _connections(self, run: Run) -> Figures:
        """On a fresh node, because a process keeps the memory that it has once had."""
        self._keep_only(set())
        topics, load, rate = self._of(run), self._load, self._load.rate or _CONNECTIONS_RATE
        places = topics.places(load.port, "connections", load.partitions)
        with closing(Crowd()) as few, closing(Crowd()) as crowd:
            add_writers(few, load.port, places, 10, self._values)
            self._warm(few, rate)
            before = topics.server.processes.resident_bytes()
            add_writers(crowd, load.port, places, int(run.case), self._values)
            crowd.connect()
            # Each connection has sent a request before the timed ones.
            crowd.offer(_CONNECTIONS_RATE, int(run.case) / _CONNECTIONS_RATE, evenly=True)
            figures = self._offer(run, crowd, rate)
            return figures | {"mib": (topics.server.processes.resident_bytes() - before) / 2**20}

    def _quiet(self, run: Run) -> Figures:
        """A client on each port connects while the neighbour is at work, and to the same node."""
        topics, load = self._of(run), self._load
        ports, node = PORTS if run.is_logd else PORTS[:1], 0
        places = {
            port: topics.places(port, "quiet", 1 if port == "amqp" else run.nodes) for port in ports
        }
        if run.is_logd:
            node = next(n for n, place in enumerate(places["amqp"]) if place.partitions)
        with ExitStack() as stack:
            workers = [
                stack.enter_context(closing(Worker(interpreters.own(), driver, order)))
                for driver, order in self._neighbour(run, node)
            ]
            for worker in workers:
                worker.line()
            time.sleep(_WARM_S)
            used, crowd = self._watch(run), stack.enter_context(closing(Crowd()))
            for port in ports:
                kind = "own-id" if (run.case, port) == ("strangers", "kafka") else port
                add_writers(crowd, kind, [_led(places[port], node)], 1, self._values)
                crowd.writers[-1].own = Tally()
            each = max(round(load.seconds / _QUIET_GAP_S), 1)
            acks = crowd.offer(len(ports) / _QUIET_GAP_S, each * _QUIET_GAP_S, evenly=True).acks
            figures = {"failed": acks.failed} | used(0)
            for worker in workers:
                worker.go()
            figures = _with_workers(figures, *(json.loads(worker.line()) for worker in workers))
        for port, writer in zip(ports, crowd.writers, strict=True):
            assert writer.own
            writer.own.expected, writer.own.deadline = each, acks.deadline - acks.begin
            figures |= {f"{port}.{k}": v for k, v in writer.own.quantiles_ms(50, 95).items()}
        del figures["cpu"]
        if run.case == "jobs":
            topics.clear()
        return figures

    def _neighbour(self, run: Run, node: int) -> list[tuple[str, Order]]:
        """Its processes, each with its driver."""
        topics, load = self._of(run), self._load
        port, seconds = load.port if run.is_logd else "kafka", load.seconds + PATIENCE_S + 5
        match run.case:
            case "jobs":
                queue = [topics.job_queue()]
                return [
                    ("crowd_logd", Order(role, queue, seconds, _JOBS_A_CALL, load.size))
                    for role in ("jobs", "worker")
                ]
            case "crowd" | "strangers":
                places, count = topics.places(port, "crowd", load.partitions), load.crowd
            case "pipeline":
                places = [_led(topics.places(port, "pipeline", run.nodes), node)]
                count = load.pipeline
            case "replay":
                places, count = (
                    [self._filled(_led(topics.places("kafka", "replay", run.nodes), node))],
                    1,
                )
            case _:
                places = [topics.places("kafka", "metadata", load.metadata_partitions)[node]]
                count = load.visitors
                topics.server.processes.settle()
        role = "crowd" if run.case == "strangers" else run.case
        return [("crowd", Order(role, places, seconds, count, load.size, load.crowd_rate, port))]

    def _filled(self, place: Place) -> Place:
        """Its first partition, with the lone records to replay."""
        place, wanted = place._replace(partitions=place.partitions[:1]), self._load.replay_records
        if not any(kafka_admin.end_offsets(place).values()):
            with closing(Crowd(patience_s=120)) as crowd:
                # Kafka replicates one request of a connection at a time.
                add_writers(crowd, "kafka", [place], 100, self._values)
                if failed := crowd.offer(wanted / _WARM_S, _WARM_S).acks.failed:
                    raise RunError(f"{failed} of the {wanted} records to replay were not stored")
        return place


def _led(places: Sequence[Place], node: int) -> Place:
    if not places[node].partitions:
        raise RunError(f"node {node + 1} leads no partition of {places[node].topic}")
    return places[node]


def _failed(outcome: Outcome, crowd: Crowd) -> int:
    return max(sum(each.failed for each in outcome), len(crowd.losses))


def _with_workers(figures: Figures, *workers: Figures) -> Figures:
    """Failures and the load's CPU add up. Any other figure is that of the last worker."""
    for found in workers:
        sums = {name: figures[name] + found[name] for name in ("failed", "load")}
        figures = figures | found | sums | {"others": max(figures["others"] - found["load"], 0)}
    return figures
