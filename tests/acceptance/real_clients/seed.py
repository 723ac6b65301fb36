"""One run: a cluster, its producers and readers, the operations of a seed, and the verdict."""

import logging
import random
import time
import traceback
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from tests.acceptance.real_clients import java
from tests.acceptance.real_clients.checker import Finding, check
from tests.acceptance.real_clients.cluster import Cluster
from tests.acceptance.real_clients.history import History
from tests.acceptance.real_clients.libraries import Librdkafka, Logd
from tests.acceptance.real_clients.load import LIMITED, Load
from tests.acceptance.real_clients.operations import CLUSTER_COMMANDS, OPERATIONS, TOPICS, Operator
from tests.acceptance.real_clients.pace import Pace
from tests.acceptance.real_clients.readers import read_logs
from tests.support.quorum import PATIENCE_S, wait_for

LIBRARIES = (Librdkafka, java.Java, Logd)
COMPILED, DELAYED = "logd_compiled_path_batches_total", "logd_commit_delay_runs_total"
IN_TAILS, SHIPPED = "logd_tail_batches_total", "logd_shipped_chunks_total"
TIER_BYTES = ("logd_tier_uploaded_bytes_total", "logd_tier_downloaded_bytes_total")
#: Less than the limited producers send in a rush, and more than they send on average.
_QUOTA = "6KiB/s"
#: Longer than Java's delivery timeout, so that a stuck record comes with its error.
_FINISH_S = 150.0
_REST_S = 1.0
_LOG = logging.getLogger("operator")


@dataclass(frozen=True)
class Plan:
    """What a run is to do. The seed fixes its choices, and the machine its timing."""

    seed: int
    seconds: float
    operations: tuple[str, ...] = tuple(OPERATIONS)
    #: Of the installation that the nodes run; None: this checkout.
    python: Path | None = None
    #: Whether the topics keep their older records in the bucket of a real S3 server.
    tiered: bool = False
    #: Only node 1 runs `python`.
    mixed: bool = False

    @property
    def traits(self):
        """Eight seeds in a row have every combination, and seed 0 has all three."""
        return [name for bit, name in enumerate(("tls", "quota", "codec")) if ~self.seed >> bit & 1]

    def draw(self, rng):
        """Yield each operation once, and further ones by their weights until the time is over."""
        until = time.monotonic() + self.seconds
        yield from rng.sample(self.operations, len(self.operations))
        while time.monotonic() < until:
            yield rng.choices(self.operations, [OPERATIONS[name] for name in self.operations])[0]


@dataclass
class Result:
    """What happened in a run."""

    history: History = field(default_factory=History)
    findings: list[Finding] = field(default_factory=list)
    operations: Counter = field(default_factory=Counter)
    #: The nodes' counters, over the time of the operations.
    counters: Counter = field(default_factory=Counter)
    producers: int = 0


def run(plan, folder):
    """Run a plan with its files in `folder`, and return the result."""
    result = Result()
    try:
        _run(plan, folder, result)
    except Exception as error:
        _LOG.error("the run broke off\n%s", traceback.format_exc())
        result.findings.append(Finding("broke off", f"{type(error).__name__}: {error}"))
    for log in sorted(folder.glob("node-*.log")):
        if "Traceback" in log.read_text(errors="replace"):
            result.findings.append(Finding("traceback", f"in {log.name}"))
    return result


def _run(plan, folder, result):
    history, pace, rng = result.history, Pace(), random.Random(plan.seed)
    tls, isolated = "tls" in plan.traits, "cut" in plan.operations
    # The cluster's network does not reach Maven's repository.
    java.command()
    with ExitStack() as stack:
        cluster = stack.enter_context(
            Cluster(
                folder,
                tls=tls,
                isolated=isolated,
                python=plan.python,
                tiered=plan.tiered,
                mixed=plan.mixed,
            )
        )
        libraries = []
        for kind in LIBRARIES:
            libraries.append(kind(cluster))
            stack.callback(libraries[-1].close)
        operator = Operator(cluster, history, pace, rng, has_codec="codec" in plan.traits)
        stack.callback(lambda: [reader.close() for reader in operator.readers.values()])
        stack.callback(pace.stop)
        for topic, partitions in TOPICS.items():
            operator.create(topic, partitions)
        if "quota" in plan.traits:
            operator.limit(LIMITED, _QUOTA)
        load = Load(libraries, history, pace, plan.seed)
        result.producers = len(load)
        load.start()
        _wait_until_all_write(history, len(load))
        before = cluster.counters()
        for name in plan.draw(random.Random(plan.seed)):
            _LOG.info("== %s", name)
            getattr(operator, name)()
            result.operations[name] += 1
            time.sleep(_REST_S)
            cluster.wait_whole()
        if set(plan.operations) == set(OPERATIONS):
            wanted = [name for name in CLUSTER_COMMANDS if plan.tiered or name != "claim-tier"]
            untyped = [name for name in wanted if ("cluster", name) not in cluster.typed]
            assert not untyped, f"no operation ran these commands of logd cluster: {untyped}"
        _wait_for_fast_paths(cluster, before, plan, result)
        _LOG.info("== the producers finish")
        load.finish(_FINISH_S)
        if plan.tiered:
            _wait_until_uploaded(cluster)
        _read_everything(cluster, history, pace.places, operator.readers.values(), result)
        if plan.tiered:
            _verify_tier(cluster, result)
        result.findings += check(history)


def _wait_until_all_write(history, count):
    def all_write():
        roles = {send.producer.partition("/")[0] for send in history.sends if send.is_acknowledged}
        return len(roles) == count

    wait_for("every producer has written", all_write, 3 * PATIENCE_S)


def _wait_for_fast_paths(cluster, before, plan, result):
    """The load goes on until all were in use, which takes longer only on a starved machine."""

    def were_in_use():
        result.counters = cluster.counters()
        result.counters.subtract(before)
        # Earlier releases lack some of these metrics.
        wanted = (COMPILED, DELAYED, IN_TAILS, SHIPPED)
        names = [name for name in wanted if name in before or not plan.python]
        return all(result.counters[name] > 0 for name in names)

    wait_for("the compiled path, the commit delay, tails and shipping are in use", were_in_use)


def _wait_until_uploaded(cluster):
    """The last reading then gets every record from the bucket."""

    def is_uploaded():
        topics = cluster.ask(lambda admin: admin.describe_topics(list(TOPICS)))
        parts = [part for topic in topics for part in topic.partitions]
        return all(part.tier and part.tier.local_start_offset == part.end_offset for part in parts)

    wait_for("the nodes have no records left", is_uploaded, 4 * PATIENCE_S)


def _verify_tier(cluster, result):
    counters = cluster.counters()
    for name in TIER_BYTES:
        result.counters[name] = counters[name]
    for topic in TOPICS:
        code, output = cluster.command("tier", "verify", topic)
        if code:
            result.findings.append(Finding("tier", output))


def _read_everything(cluster, history, places, readers, result):
    """A transaction or reader that hangs is a finding, and the history is judged all the same."""

    def is_all_read():
        read_logs(cluster, history, places)
        ends = {
            (topic.name, part.partition): part.end_offset
            for topic in cluster.ask(lambda admin: admin.describe_topics(list(TOPICS)))
            for part in topic.partitions
        }
        return all(history.log(place).end == ends[place] for place in places)

    try:
        wait_for("no transaction is open", is_all_read, 2 * PATIENCE_S)
        for reader in readers:
            reader.catch_up()
    except AssertionError as error:
        result.findings.append(Finding("hangs", str(error)))
