"""A node, a topic, and exports as processes."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import uuid

import pytest
from logd_client import Producer, ProducerRecord

from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.nodes import RealNode

#: The partitions of a member that was killed or paused move soon.
BRIEF = ("-X", "session.timeout.ms=1000")
#: `logd`, which sends itself a signal before or after it names its first file of records.
_SIGNALLING = """
import os, signal, sys
from logd.__main__ import main
from logd.exports import destinations

when, number = sys.argv.pop(1), signal.Signals[sys.argv.pop(1)]
for kind in (destinations.Directory, destinations.Bucket):
    def publish(self, draft, name, kind=kind, real=kind.publish):
        if not name.startswith("part-"):
            return real(self, draft, name)
        kind.publish = real
        if when == "before":
            os.kill(os.getpid(), number)
        is_new = real(self, draft, name)
        if when == "after":
            os.kill(os.getpid(), number)
        return is_new
    kind.publish = publish
main()
"""


@contextlib.contextmanager
def serving(folder, environ=()):
    with RealNode(folder / "data") as node:
        yield Shell(clean_environ(folder) | dict(environ) | {"LOGD_BOOTSTRAP": node.address})


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("node")) as shell:
        yield shell


class Topic:
    """`sent` has the partition and offset of each record."""

    def __init__(self, shell, stack, partitions=2):
        self.shell, self._stack, self._partitions = shell, stack, partitions
        self.name, self.sent = f"t{uuid.uuid4().hex}", []
        shell.out("topic", "create", self.name, "-p", str(partitions))
        self._producer = stack.enter_context(Producer(shell.environ["LOGD_BOOTSTRAP"]))

    def send(self, *values, **fields):
        """To the first partition."""
        plain = (json.dumps(it).encode() if isinstance(it, dict) else it for it in values)
        self._send([ProducerRecord(each, partition=0, **fields) for each in plain])

    def fill(self, count):
        values = (b'{"noise":"%s"}' % os.urandom(8).hex().encode() for _ in range(count))
        self._send(
            [ProducerRecord(it, partition=n % self._partitions) for n, it in enumerate(values)]
        )

    def _send(self, records):
        results = self._producer.send_many(self.name, records).result()
        self.sent = sorted([*self.sent, *((each.partition, each.offset) for each in results)])

    def export(self, target, *options):
        return self.shell.run("export", self.name, str(target), *options)

    def catch_up(self, target, *options):
        done = self.export(target, "-g", self.name, "-e", *options)
        assert done.returncode == 0, done.stderr
        return done.stderr.decode()

    def member(self, target, *options, signals=()):
        return self.start(target, "-g", self.name, *BRIEF, *options, signals=signals)

    def start(self, target, *options, signals=()):
        """`signals`: "before" or "after", and the name of a signal."""
        program = ["-c", _SIGNALLING, *signals] if signals else ["-m", "logd"]
        words = ["export", self.name, str(target), *options]
        process = subprocess.Popen(
            [sys.executable, *program, *words], env=self.shell.environ, stderr=subprocess.PIPE
        )
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        return process

    def lag(self):
        rows = json.loads(self.shell.run("group", "lag", self.name, "-Fjson").stdout or "[]")
        lags = [row["lag"] for row in rows]
        return sum(lags) if len(lags) == self._partitions and None not in lags else None


@pytest.fixture
def topic(node):
    with contextlib.ExitStack() as stack:
        yield Topic(node, stack)


def stop(member):
    member.send_signal(signal.SIGTERM)
    said = member.communicate(timeout=60)[1].decode()
    assert member.returncode == 0, said
    return said


def places(frame):
    return sorted(frame.select("_partition", "_offset").rows())
