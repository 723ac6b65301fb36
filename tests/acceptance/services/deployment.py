"""The processes of `program`, with their input, their output, and the API that they call."""

import contextlib
import json
import math
import signal
import socketserver
import subprocess
import sys
import threading
import uuid
from collections import Counter
from pathlib import Path

from logd_client import Admin, App, Consumer, Producer

from tests.support.nodes import environment, free_port
from tests.support.probes import Probes
from tests.support.quorum import PATIENCE_S, wait_for

DEFAULTS = {
    "is_coroutine": False,
    "concurrency": 1,
    "delivery_timeout_ms": 120_000,
    "session_timeout_ms": 45_000,
    "rebalance_timeout_ms": 60_000,
    "retries": 2,
    "time_limit": None,
    "has_breaker": False,
    "waits": False,
    "blocks_loop": False,
}


class Api(socketserver.ThreadingTCPServer):
    """A mock that records calls, and holds them back or fails them as the test says."""

    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), None)
        #: The input of each call, and the ids of the calling processes.
        self.calls, self.callers = [], set()
        self.fails = lambda number: False
        self._answered_max = math.inf
        self._changed = threading.Condition()

    def answer_up_to(self, count):
        with self._changed:
            self._answered_max = count
            self._changed.notify_all()

    def release(self):
        self.answer_up_to(math.inf)

    def wait_holding(self):
        wait_for("a call is held back", lambda: len(self.calls) > self._answered_max)

    def finish_request(self, request, _address):
        # The caller may be killed at any moment.
        with contextlib.suppress(ConnectionError), request.makefile("rb") as lines:
            if line := lines.readline():
                request.sendall(self._answer(*map(int, line.split())))

    def _answer(self, caller, number):
        with self._changed:
            self.calls.append(number)
            self.callers.add(caller)
            place = len(self.calls)
            self._changed.wait_for(lambda: place <= self._answered_max)
            return b"-" if self.fails(number) else b"+"


class Service(Probes):
    """One process of `program`."""

    def __init__(self, bootstrap, options, log_path):
        super().__init__(f"127.0.0.1:{free_port()}")
        self.log_path, words = log_path, ["program.py"]
        if options["kind"] == "worker" and not options["is_coroutine"]:
            words = ["-m", "logd", "worker", "run", "program:app", "--admin", self.address]
            words += ["-c", str(options["concurrency"])]
        self._status = 0 if "logd" in words else -signal.SIGTERM
        settings = json.dumps(options | {"admin": self.address})
        with log_path.open("wb") as log:
            self.process = subprocess.Popen(
                [sys.executable, *words],
                cwd=Path(__file__).parent,
                env=environment(SERVICE=settings, LOGD_BOOTSTRAP=bootstrap),
                stdout=log,
                stderr=log,
            )

    def wait_stopped(self):
        assert self.process.wait(PATIENCE_S) == self._status
        assert "cleaned up" in self.log_path.read_text()

    def stop(self):
        self.process.terminate()
        self.wait_stopped()

    def kill(self):
        self.process.kill()
        self.process.wait()


class Deployment(contextlib.ExitStack):
    """A service with its own topics or queue. Inputs are the numbers from 0 on."""

    def __init__(self, source, sink, folder, **options):
        super().__init__()
        self._source, self._sink, self._folder = source.address, sink.address, folder
        self.name, self.count = f"service-{uuid.uuid4().hex[:8]}", 0
        self.api = self.enter_context(Api())
        threading.Thread(target=self.api.serve_forever, args=(0.02,)).start()
        self.callback(self.api.shutdown)
        self.callback(self.api.release)
        places = {"name": self.name, "output": self._sink, "api_port": self.api.server_address[1]}
        self._options = DEFAULTS | options | places
        with Admin(self._sink) as admin:
            admin.create_topic(self.name, partitions=2)
        self.queue = None
        if options["kind"] == "worker":
            self.queue = self.enter_context(App(self._source)).queue(self.name)
        else:
            with Admin(self._source) as admin:
                admin.create_topic(self.name, partitions=4)
                admin.create_topic(f"{self.name}.dead", partitions=1)

    def start(self, **options):
        log_path = self._folder / f"{uuid.uuid4().hex}.log"
        service = Service(self._source, self._options | options, log_path)
        self.callback(lambda: print(log_path.read_text()[-4000:]))
        self.callback(service.kill)
        return service

    def feed(self, count):
        """Half of the records have one key, so that concurrent calls finish out of order."""
        numbers, self.count = range(self.count, self.count + count), self.count + count
        if self.queue is not None:
            self.queue.add_many([self.queue.job("forward", {"number": n}) for n in numbers])
            return
        with Producer(self._source) as producer:
            for number in numbers:
                producer.send(self.name, str(number), key=str(number) if number % 2 else "busy")

    def outputs(self):
        return _numbers_in(self._sink, self.name)

    def dead_letters(self):
        if self.queue is None:
            return _numbers_in(self._source, f"{self.name}.dead")
        return Counter(job.data["number"] for job in self.queue.jobs("failed"))

    def finish(self, service):
        """Stop it when the cluster has no work left. Every input must then be accounted for."""
        service.wait("/readyz")
        wait_for("all inputs are finished", self._is_drained)
        service.stop()
        assert sorted(self.outputs() + self.dead_letters()) == list(range(self.count))

    def _is_drained(self):
        if self.queue is not None:
            counts = self.queue.counts()
            return not (counts.waiting or counts.leased or counts.delayed)
        with Admin(self._source) as admin:
            return sum(admin.group_offsets(self.name).values()) == self.count


def _numbers_in(address, topic):
    with Consumer(topic, bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
        return Counter(int(record.value) for record in consumer.read_to_end())
