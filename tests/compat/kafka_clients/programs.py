"""Installs and runs the client programs of `scenario`."""

from __future__ import annotations

import functools
import hashlib
import os
import select
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

import pytest

from bench import install
from bench.servers.peers import ONE_NODE_SHARES, start_kafka
from tests.compat.kafka_clients.scenario import CODECS
from tests.support.needs import need_program
from tests.support.nodes import ROOT, environment
from tests.support.quorum import PATIENCE_S
from tools.processes import Processes

HERE = Path(__file__).parent


def built(source, *command):
    """A cached copy of a source directory in which `command` has run."""
    need_program(command[0])
    files = sorted(path for path in (HERE / source).iterdir() if path.is_file())
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in files)).hexdigest()[:16]
    target = install.cache() / "kafka-clients" / f"{Path(source).name}-{digest}"
    if not target.exists():
        target.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target.parent) as scratch:
            copy = shutil.copytree(HERE / source, Path(scratch) / Path(source).name)
            subprocess.run(command, cwd=copy, check=True, env={**os.environ, "CGO_ENABLED": "0"})
            if not target.exists():
                copy.rename(target)
    return target


def python(module, *arguments):
    return [sys.executable, "-m", f"tests.compat.kafka_clients.python.{module}", *arguments]


def kafkajs():
    return ["node", built("kafkajs", "npm", "ci", "--no-audit", "--ignore-scripts") / "client.js"]


def go(library):
    return [built("go", "go", "build", "-buildvcs=false", "-o", "client") / "client", library]


def jars_of(source):
    return built(source, "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=.")


def java(*arguments, pom=None):
    """With Kafka's present jars, or with those that the folder `pom` names."""
    need_program("java")
    if pom is None:
        install.ensure("kafka")
    jars = jars_of(pom) if pom else install.kafka_libraries()
    options = ["-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
    return ["java", *options, "-cp", f"{jars}/*", *arguments]


@contextmanager
def kafka_broker(folder):
    """Runs one node of Kafka, and yields its address."""
    need_program("java")
    install.ensure("kafka")
    processes = Processes(folder)
    try:
        with pytest.MonkeyPatch.context() as patch:
            # Takes precedence over the benchmark's options, which are for speed.
            patch.setenv("_JAVA_OPTIONS", "-Xms64m -Xmx512m -XX:TieredStopAtLevel=1")
            address = start_kafka(processes, "default", 1, ONE_NODE_SHARES)
        yield address
    finally:
        processes.kill()


#: The clients of CI, then those that `make test-long` adds.
LIGHT = {
    "confluent-classic": functools.partial(python, "with_confluent", "classic"),
    "confluent-consumer": functools.partial(python, "with_confluent", "consumer"),
    "aiokafka": functools.partial(python, "with_aiokafka"),
    "kafka-python": functools.partial(python, "with_kafka_python"),
    "kafkajs": kafkajs,
}
HEAVY = {
    "java-classic": functools.partial(java, HERE / "java/Client.java", "classic"),
    "java-consumer": functools.partial(java, HERE / "java/Client.java", "consumer"),
    "java-3.9": functools.partial(java, HERE / "java/Client.java", "classic", pom="java39"),
    "franz-go": functools.partial(go, "franz-go"),
    "sarama": functools.partial(go, "sarama"),
}


class Client:
    """A running program. The transcript goes to stdout: `pytest -s` shows it."""

    def __init__(self, name, address, process):
        self.name, self.address, self._process = name, address, process
        # What the libraries themselves lack.
        self.codecs = CODECS[:2] if name == "kafkajs" else CODECS
        self.deletes_groups = name != "aiokafka"

    def tell(self, command):
        print(command, file=self._process.stdin, flush=True)

    def ask(self, command):
        self.tell(command)
        ready, _, _ = select.select([self._process.stdout], [], [], PATIENCE_S)
        assert ready, f"{self.name} hangs in: {command}"
        reply = self._process.stdout.readline()
        assert reply, f"{self.name} ended in: {command}"
        return reply.strip()

    def expect(self, command, *words, patience_s=0.0):
        expected, deadline = " ".join(map(str, words)), time.monotonic() + patience_s
        while (reply := self.ask(command)) != expected and time.monotonic() < deadline:
            time.sleep(0.05)
        print(f"{command} -> {reply}".replace("v" * 200, "v…"))
        assert reply == expected, f"{self.name}: {command}\n     got {reply}\nexpected {expected}"

    def eventually(self, command, *words):
        self.expect(command, *words, patience_s=PATIENCE_S)


@contextmanager
def running(name, address, stderr=None, **variables):
    command = [*(LIGHT | HEAVY)[name](), address]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": stderr}
    with subprocess.Popen(
        command, cwd=ROOT, env=environment(**variables), text=True, **pipes
    ) as process:
        try:
            yield Client(name, address, process)
        finally:
            process.kill()
