"""`logd outbox relay` between a PostgreSQL that syncs and a consumer."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

from logd_client import Admin, Consumer
from logd_client.sql import Database, Outbox

from bench import install, interpreters
from bench.drivers.steady import histogram_of
from bench.drivers.worker import STALLED_SECONDS, until
from bench.runner import Figures
from bench.runs import RunError, Running
from bench.steady.rig import watch
from tools import postgres
from tools.processes import Processes

_TOPIC = "outbox"
_ROW_BYTES = 100
#: The pause before a lone row, in seconds. It varies, so that it keeps step with no timer.
_PAUSE = (0.03, 0.07)


class Relay:
    """A running relay, with the application before it and the consumer behind it."""

    def __init__(
        self,
        server: Running,
        relay: Processes,
        database: Database,
        consumer: Consumer[bytes, bytes],
    ) -> None:
        self._server, self._relay = server, relay
        self._database, self._consumer = database, consumer
        self._outbox = Outbox(database)
        self._added = self._read = 0
        with database.transaction() as tx:
            tx.execute("SHOW server_version")
            self.versions = {"PostgreSQL": str(tx.fetchone()[0]).split()[0]}

    @classmethod
    @contextmanager
    def running(cls, server: Running) -> Iterator[Relay]:
        """Raises NotToBeHadError without PostgreSQL."""
        if postgres.find() is None:
            raise install.NotToBeHadError(postgres.MISSING)
        address, python = server.processes.grpc_address, interpreters.own()
        with Admin(address) as admin:
            admin.create_topic(_TOPIC, partitions=1)
        with ExitStack() as stack:
            url = stack.enter_context(postgres.serve(durable=True)).new_database()
            database = stack.enter_context(closing(Database(url)))
            consumer = Consumer(_TOPIC, bootstrap_servers=address, auto_offset_reset="earliest")
            process = Processes(server.processes.folder)
            relay = cls(server, process, database, stack.enter_context(consumer))
            stack.callback(process.kill)
            command = python.command("logd", "outbox", "relay", url, "-b", address)
            process.start("relay", command, python.environment())
            relay.lone_rows(0)
            yield relay

    def backlog(self, rows: int) -> Figures:
        """The rate from the commit of so many rows until the consumer has the last one."""
        with self._database.transaction() as tx:
            for _ in range(rows):
                self._outbox.add(tx, _TOPIC, self._next_value())
            used, begin = watch(self._server.processes), time.monotonic()
        self._read_all()
        rate, cores = rows / (time.monotonic() - begin), used()
        return {"rate": rate, "server": cores["server"], "steal": cores["steal"]}

    def lone_rows(self, seconds: float) -> Figures:
        """The time from the beginning of a row's SQL transaction until the consumer has it."""
        waits_ns = []
        for _ in until(seconds):
            time.sleep(random.uniform(*_PAUSE))
            begin_ns = time.monotonic_ns()
            with self._database.transaction() as tx:
                self._outbox.add(tx, _TOPIC, self._next_value())
            self._read_all()
            waits_ns.append(time.monotonic_ns() - begin_ns)
        waits = histogram_of(waits_ns).summary_ms()
        return {"p50": waits["p50"], "p99": waits["p99"]}

    def _next_value(self) -> bytes:
        self._added += 1
        return b"%0*d" % (_ROW_BYTES, self._added)

    def _read_all(self) -> None:
        """Raises RunError unless each row comes once, in order."""
        while self._read < self._added:
            batches = self._consumer.getmany(timeout=STALLED_SECONDS)
            if not batches:
                self._relay.check()
                raise RunError(f"only {self._read} of {self._added} rows came")
            for records in batches.values():
                for record in records:
                    self._read += 1
                    if int(record.value or 0) != self._read:
                        raise RunError(f"another row came in place of row {self._read}")
