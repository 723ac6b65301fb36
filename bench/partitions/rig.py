"""The servers, which last for all rows of a size of cluster, and one turn on them."""

from __future__ import annotations

import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from logd_client import Admin

from bench import install
from bench.crowd import kafka_admin
from bench.crowd.kafka_links import KafkaWriter, text
from bench.crowd.load import Crowd, Place, Values
from bench.crowd.topics import Topics
from bench.figures import COMPILING_CORES
from bench.fleet import Fleet, Setup
from bench.partitions.groups import Groups
from bench.partitions.plan import ROWS, Load, Run
from bench.runner import Figures, Say
from bench.runs import RunError
from bench.small.generator import Generator, build
from bench.small.plan import Shape
from bench.steady.rig import profile, watch
from bench.warm_up import WarmUp

#: Uncounted, before each turn: the server has been idle during the other ones' turns.
_LEAD_IN_S = 0.3
_WARM_ROUND_S = 1.0
_JAVA_WARM_ROUNDS = 3
_QUIET_RATE = 50
_REPLICAS = 3
#: About every third freeze evicts the node. Each eviction lasts longer, the third one 5 minutes.
_FREEZES_MAX = 5


class Side:
    """One server with its clients."""

    def __init__(self, topics: Topics) -> None:
        self.topics, self.processes = topics, topics.server.processes
        self.partitions = self.freezes = 0
        #: Each generator with the leaders that it is connected to. Only `frozen` has a second.
        self.generators: list[Generator] = []
        self.places: list[list[Place]] = []
        self.groups: Groups | None = None
        #: Whether it has had its first warm-up, and whether the last one reached its limit.
        self.is_warmed = self.is_cold = False

    def end_groups(self) -> None:
        if self.groups:
            self.groups.close()
        self.groups = None

    def disconnect(self) -> None:
        self.end_groups()
        self.places = []
        while self.generators:
            self.generators.pop().close()


class Rig:
    """Its methods raise NotToBeHadError, ServerError, RunError, LogdError or OSError."""

    def __init__(
        self, fleet: Fleet, load: Load, seconds: float, warm_up_limit: float, profiler: str
    ) -> None:
        self._fleet, self._load, self._profiler = fleet, load, profiler
        self._seconds, self._warm_up_limit = seconds, warm_up_limit
        self._sides: dict[Setup, Side] = {}
        self._last: Run | None = None

    def switch_to(self, run: Run) -> None:
        """End the servers and the groups that this run's row has no use for."""
        last, self._last = self._last, run
        if last and last.nodes != run.nodes:
            self.close()
        elif last and last.row != run.row:
            for side in self._sides.values():
                side.end_groups()

    def prepare(self, run: Run, say: Say) -> None:
        """Start what is missing, and run uncounted turns."""
        if run.setup not in self._sides:
            self._sides[run.setup] = Side(Topics(self._fleet.get(run.setup)))
        side = self._sides[run.setup]
        if side.partitions not in (0, run.partitions(self._load)):
            side.disconnect()
            side.topics.clear()
        side.partitions = run.partitions(self._load)
        say(f"preparing {run.name}")
        with ExitStack() as on_failure:
            on_failure.callback(side.disconnect)
            self._connect(run)
            if run.system == "kafka":
                self._warm_kafka(run, say)
            for _ in range(_JAVA_WARM_ROUNDS if run.row == "java" else 1):
                self._trial(run, min(_WARM_ROUND_S, self._seconds))
            self._rest(run)
            on_failure.pop_all()

    def _warm_kafka(self, run: Run, say: Say) -> None:
        """The first row warms it until it is level. Later rows add less code to compile."""
        side, warm_up = self._sides[run.setup], WarmUp()
        end = time.monotonic() + self._warm_up_limit / (4 if side.is_warmed else 1)
        while True:
            found = self._trial(run, _WARM_ROUND_S * (1 if side.is_warmed else 2))
            # Where the load sets the rate, only the CPU time shows that a server gets faster.
            speed = 1 / max(found["cpu"], 1) if run.rate else found["rate"]
            warm_up.add(speed, compiling=found["compiler"] > COMPILING_CORES)
            say(
                f"warming {run.name}: {found['rate']:.0f} a second, {found['cpu']:.0f} µs each, "
                f"{found['compiler']:.2f} cores compiling"
            )
            side.is_cold = not (warm_up.is_over if side.is_warmed else warm_up.is_level)
            if not side.is_cold or time.monotonic() > end:
                break
        side.is_warmed = True

    def measure(self, run: Run) -> Figures:
        """One turn. Waits are in ms, `cpu` in µs for a record, and other use in cores."""
        if self._sides[run.setup].freezes == _FREEZES_MAX:
            self._sides.pop(run.setup).disconnect()
            self._fleet.keep_only(self._sides)
            self.prepare(run, lambda _: None)
        side = self._sides[run.setup]
        with ExitStack() as on_failure:
            on_failure.callback(side.disconnect)
            self._connect(run)
            self._trial(run, _LEAD_IN_S)
            with ExitStack() as stack:
                profile(self._profiler * (run.system == "logd"), side.processes, stack)
                if run.row == "frozen":
                    side.freezes += 1
                    figures = self._with_frozen(run)
                elif ROWS[run.row].quiet_id:
                    figures = self._with_quiet(run)
                else:
                    figures = self._trial(run, self._seconds)
            self._rest(run)
            on_failure.pop_all()
        return figures | {"mib": side.processes.resident_bytes() / 2**20, "cold": side.is_cold}

    def _rest(self, run: Run) -> None:
        if run.system == "kafka":
            # What Kafka has left in the page cache must not be written during logd's syncs.
            os.sync()
        self._sides[run.setup].processes.settle()

    def _trial(self, run: Run, seconds: float) -> Figures:
        side = self._sides[run.setup]
        used, begin = watch(side.processes), time.monotonic()
        rate = run.rate // len(side.generators)
        with ThreadPoolExecutor() as threads:
            rest = threads.map(lambda it: _offer(it, seconds, rate), side.generators[1:])
            found = _offer(side.generators[0], seconds, rate)
            records = int(found["acknowledged"] + sum(it["acknowledged"] for it in rest))
        readers_cpu = side.groups.catch_up(records) if side.groups else 0
        # A server gains nothing by letting its readers fall behind.
        seconds = time.monotonic() - begin
        figures = {"rate": records / seconds, "p50": found["p50"], "p99": found["p99"], **used()}
        figures["cpu"] = 1e6 * figures["server"] * seconds / max(records, 1)
        figures["load"] = found["load"] + readers_cpu / seconds
        figures["others"] = max(figures.pop("machine") - figures["server"] - figures["load"], 0)
        if side.groups:
            figures |= side.groups.deliveries(records, int(found["digest"]))
        return figures

    def _with_quiet(self, run: Run) -> Figures:
        """One more client, with a topic of its own, writes during the trial."""
        places, size = self._sides[run.setup].topics.places("kafka", "aside", 1), self._load.size
        with closing(Crowd()) as crowd, ThreadPoolExecutor(1) as thread:
            place = next(each for each in places if each.partitions)
            KafkaWriter(crowd, place, Values(size, size), client_id=text(ROWS[run.row].quiet_id))
            offer = thread.submit(crowd.offer, _QUIET_RATE, self._seconds, evenly=True)
            figures = self._trial(run, self._seconds)
            acks = offer.result().acks
        if acks.failed:
            raise RunError(f"{acks.failed} requests of the quiet client failed")
        return figures | {f"quiet.{name}": ms for name, ms in acks.quantiles_ms(50, 95).items()}

    def _with_frozen(self, run: Run) -> Figures:
        """A trial, and another with the last node stopped. The waits are of spared partitions."""
        side = self._sides[run.setup]
        figures, (spared, held) = self._trial(run, self._seconds), side.generators
        with ThreadPoolExecutor(1) as thread:
            os.kill(side.processes.pids[-1], signal.SIGSTOP)
            try:
                waiting = thread.submit(held.trial, self._seconds, run.rate // 2)
                during = _offer(spared, self._seconds, run.rate // 2)
            finally:
                os.kill(side.processes.pids[-1], signal.SIGCONT)
            if waiting.result()["failed"]:
                # A leader may refuse what waited for the frozen node.
                side.disconnect()
        figures["held.p99"] = waiting.result()["p99"]
        return figures | {f"frozen.{name}": during[name] for name in ("p50", "p99")}

    def _connect(self, run: Run) -> None:
        """The producers stay from turn to turn and from row to row, unless a leader has moved."""
        side, load = self._sides[run.setup], self._load
        if run.row == "frozen":
            places = _spared_and_held(side)
        else:
            places = [side.topics.places("kafka", "crowd", side.partitions)]
        if places != side.places:
            side.disconnect()
            shape = Shape(load.connections // len(places), load.in_flight, load.size)
            for each in places:
                generator = Generator(build(install.cache(), tls=False), each, shape, traced=True)
                side.generators.append(generator)
                # A producer's first batch in a partition costs more, and is no part of a turn.
                while _offer(generator, _LEAD_IN_S, 0)["unvisited"]:
                    pass
            side.places = places
        if (client := ROWS[run.row].reader) and not side.groups:
            side.groups = Groups(client, side.topics.server, places[0], load)

    def close(self) -> None:
        while self._sides:
            self._sides.popitem()[1].disconnect()
        self._fleet.keep_only(())


def _offer(generator: Generator, seconds: float, rate: int) -> Figures:
    found = generator.trial(seconds, rate)
    if found["failed"]:
        raise RunError(f"{found['failed']} requests failed; last error code: {found['last_error']}")
    return found


def _spared_and_held(side: Side) -> list[list[Place]]:
    """The partitions without a replica on the last node, and those that it follows.

    The second load makes every leader wait for that node. Each load has its own connections,
    because a connection answers in order.
    """
    addresses, topic = side.topics.addresses["kafka"], "frozen"
    with Admin(side.processes.grpc_address) as admin:
        admin.create_topic(
            topic, partitions=side.partitions, replication_factor=_REPLICAS, exist_ok=True
        )
        places = kafka_admin.places_of(addresses, topic)[:-1]
        partitions = admin.describe_topic(topic).partitions
    held = {each.partition for each in partitions if len(addresses) in each.replicas}
    loads = [
        [it._replace(partitions=[n for n in it.partitions if (n in held) == has]) for it in places]
        for has in (False, True)
    ]
    if not all(any(it.partitions for it in each) for each in loads):
        raise RunError("the frozen node must follow some partitions and not all: add partitions")
    return loads
