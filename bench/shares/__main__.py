"""Share groups on logd beside a warmed Kafka, with eight members in Java; a part of `make bench`.

Writes shares.json to bench/results and prints its tables. `python -m bench.publish --shares` puts
them into the docs.
"""

from __future__ import annotations

import select
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from bench import install
from bench.runner import Figures, Runner, at_least, new_document, parser_of, running
from bench.runs import RunError
from bench.servers.peers import ONE_NODE_SHARES, kafka_command, start_kafka, start_logd
from bench.shares import tables
from bench.warm_up import WarmUp
from tools.interrupts import run_interruptibly
from tools.processes import Processes

_ANSWER_S = 60
#: A JVM that compiles for longer in a pair of rounds is not warm yet.
_COMPILING_S = 0.4
#: Members learn their assignments sooner with this.
_KAFKA_SETTINGS = {**ONE_NODE_SHARES, "group.share.min.heartbeat.interval.ms": 250}


class _Server(NamedTuple):
    processes: Processes
    address: str


class _Client:
    """The process of `Members.java`."""

    def __init__(self, process: subprocess.Popen[str], records: int) -> None:
        self._process, self._records = process, records

    def ask(self, verb: str, server: _Server, partitions: int, *rest: int) -> tuple[int, float]:
        """Returns a number of records, and of seconds."""
        requests, answers = self._process.stdin, self._process.stdout
        assert requests is not None and answers is not None
        words = verb, server.address, f"t{partitions}", self._records, *rest
        print(*words, file=requests, flush=True)
        if not (select.select([answers], [], [], _ANSWER_S)[0] and (line := answers.readline())):
            raise RunError(f"the Java client has not answered `{verb}`")
        records, seconds = line.split()
        if not int(records):
            raise RunError("no record was finished")
        return int(records), float(seconds)

    def one_round(self, run: tuple[_Server, tables.Load]) -> Figures:
        server, load = run
        before_s = server.processes.cpu_seconds()
        records, seconds = self.ask("work", server, load.partitions, tables.MEMBERS, load.wait_ms)
        used_s = server.processes.cpu_seconds() - before_s
        return {"rate": records / seconds, "server_us": used_s / records * 1e6}

    def warm_up(self, runner: Runner, kafka: _Server, rounds_max: int) -> None:
        """Of Kafka, and with it of this client."""
        warm_up = WarmUp()
        loads = [each for each in tables.LOADS if each.wait_ms == tables.SHORT_WAIT_MS]
        while not warm_up.is_over and len(warm_up.rounds) < rounds_max:
            before_s = kafka.processes.compiler_seconds()
            rates = [self.one_round((kafka, load))["rate"] for load in loads]
            compiled_s = kafka.processes.compiler_seconds() - before_s
            warm_up.add(*rates, compiling=compiled_s > _COMPILING_S)
            shown = ", ".join(f"{rate:.0f}" for rate in rates)
            runner.say(f"warming Kafka: {shown}; compiled for {compiled_s:.1f} s")
        runner.document["warm_up"] = warm_up.rounds


@contextmanager
def _client(records: int) -> Iterator[_Client]:
    command = kafka_command(str(Path(__file__).with_name("Members.java")), "-Xms1G", "-Xmx1G")
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as process:
        try:
            yield _Client(process, records)
        finally:
            process.kill()


@contextmanager
def _server(system: str, data_dir: Path | None) -> Iterator[_Server]:
    """One node as it is shipped: logd syncs each acknowledgement, and Kafka does not."""
    start = {
        tables.OURS: partial(start_logd, kafka=True),
        tables.THEIRS: partial(start_kafka, extra=_KAFKA_SETTINGS),
    }[system]
    with tempfile.TemporaryDirectory(prefix="logd-bench-", dir=data_dir) as folder:
        processes = Processes(Path(folder).absolute())
        try:
            yield _Server(processes, start(processes, "default", 1))
        finally:
            processes.kill()


def main() -> None:
    parser = parser_of("bench.shares", __doc__, rounds=5)
    parser.add_argument("--records", type=at_least(1_000), default=2_000_000, help="in a topic")
    parser.add_argument("--warm-up", type=at_least(1), default=30, help="its most rounds")
    arguments = parser.parse_args()
    with (
        running(arguments, tables, new_document()) as runner,
        runner.attempt("share groups"),
        ExitStack() as stack,
    ):
        install.ensure("kafka")
        runner.versions[tables.THEIRS] = install.KAFKA_VERSION
        client = stack.enter_context(_client(arguments.records))
        servers = {
            it: stack.enter_context(_server(it, arguments.data_dir)) for it in tables.SYSTEMS
        }
        for server in servers.values():
            for count in tables.PARTITIONS:
                client.ask("fill", server, count, count)
        client.warm_up(runner, servers[tables.THEIRS], arguments.warm_up)
        runs = {
            load.run_name(system): (server, load)
            for load in tables.LOADS
            for system, server in servers.items()
        }
        runner.take_turns(runs, client.one_round)


if __name__ == "__main__":
    run_interruptibly(main)
