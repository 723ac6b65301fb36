"""A Kafka broker, a logd node, and the programs that copy from one to the other."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Final, NamedTuple

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from logd_client import Admin
from logd_wire.errors import UnknownTopicError

from bench import install
from bench.fleet import Fleet, Setup
from bench.interpreters import own
from bench.mirror.backlogs import Backlog
from bench.runs import RunError
from tools.processes import Processes

_PATIENCE_SECONDS: Final = 300
_MESSAGE_BYTES_MAX: Final = 12_000_000
_INTERNAL: Final = (
    "checkpoints.topic",
    "heartbeats.topic",
    "offset-syncs.topic",
    "offset.storage",
    "status.storage",
    "config.storage",
)
_MIRROR_MAKER: Final = {
    "clusters": "old, new",
    "old->new.enabled": "true",
    "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
    "replication.factor": 1,
    **{f"{name}.replication.factor": 1 for name in _INTERNAL},
    "emit.heartbeats.enabled": "false",
    "sync.topic.acls.enabled": "false",
    "tasks.max": os.cpu_count(),
    "offset.lag.max": 100_000,
    # It outlasts a suspension.
    "new.session.timeout.ms": 60_000,
    "old.consumer.isolation.level": "read_committed",
    "old.consumer.max.poll.records": 10_000,
    "old.consumer.max.partition.fetch.bytes": 4 << 20,
    "old.consumer.fetch.max.wait.ms": 50,
    "old.consumer.receive.buffer.bytes": -1,
    "new.producer.batch.size": 1_000_000,
    "new.producer.linger.ms": 20,
    "new.producer.max.request.size": 4 << 20,
    "new.producer.buffer.memory": 128 << 20,
    "new.producer.send.buffer.bytes": -1,
    "new.producer.enable.idempotence": "true",
    "new.producer.max.in.flight.requests.per.connection": 5,
}


class Mirror(NamedTuple):
    """A running program that copies one topic."""

    topic: str
    processes: Processes

    @contextmanager
    def suspended(self) -> Iterator[None]:
        os.kill(self.processes.pids[0], signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(self.processes.pids[0], signal.SIGCONT)


class Rig:
    """The two servers, and the number of records that each topic was given."""

    def __init__(self, fleet: Fleet) -> None:
        self._kafka = fleet.get(Setup("kafka", "default", 1))
        self._logd = fleet.get(Setup("logd-kafka", "default", 1))
        self._records: dict[str, int] = {}

    def fill(self, topic: str, backlog: Backlog) -> None:
        address = {"bootstrap.servers": self._kafka.address}
        if topic not in self._records:
            config = {"max.message.bytes": str(_MESSAGE_BYTES_MAX)}
            admin = AdminClient({**address})
            new = NewTopic(topic, backlog.partitions, 1, config=config)
            admin.create_topics([new])[topic].result()
        limits = {"message.max.bytes": _MESSAGE_BYTES_MAX, "queue.buffering.max.kbytes": 100_000}
        producer = Producer({**address, **limits})
        producer.list_topics(topic)
        value, sent = os.urandom(backlog.value_bytes), 0
        while sent < backlog.records:
            try:
                producer.produce(topic, value, partition=sent % backlog.partitions)
                sent += 1
            except BufferError:
                producer.poll(0.005)
        if producer.flush(_PATIENCE_SECONDS):
            raise RunError("Kafka has not taken the backlog")
        self._records[topic] = self._records.get(topic, 0) + sent
        # Otherwise Kafka's pages are written out during the copy.
        os.sync()

    def wait_for_copy(self, mirror: Mirror, poll_seconds: float) -> None:
        deadline, records = time.monotonic() + _PATIENCE_SECONDS, self._records[mirror.topic]
        with Admin(self._logd.processes.grpc_address) as admin:
            while time.monotonic() < deadline:
                with suppress(UnknownTopicError):
                    partitions = admin.describe_topic(mirror.topic).partitions
                    if sum(each.end_offset for each in partitions) >= records:
                        return
                mirror.processes.check()
                time.sleep(poll_seconds)
        raise RunError(f"{mirror.topic} is not copied after {_PATIENCE_SECONDS} s")

    def logd_mirror(self, topic: str) -> AbstractContextManager[Mirror]:
        addresses = "--from", self._kafka.address, "-b", self._logd.processes.grpc_address
        command = own().command("logd", "mirror", "run", *addresses, "--topic", topic)
        return self._running(topic, command)

    def mirror_maker(self, topic: str) -> AbstractContextManager[Mirror]:
        install.ensure("mirror-maker")
        settings = _MIRROR_MAKER | {
            "old.bootstrap.servers": self._kafka.address,
            "new.bootstrap.servers": self._logd.address,
            "topics": topic,
        }
        file = self._logd.processes.folder / "mm2.properties"
        file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        java = ["java", "-Xms1G", "-Xmx1G", "-XX:+UseParallelGC"]
        java += ["-cp", f"{install.mirror_maker_libraries()}/*"]
        main = "org.apache.kafka.connect.mirror.MirrorMaker"
        return self._running(topic, [*java, main, str(file)])

    @contextmanager
    def _running(self, topic: str, command: list[str]) -> Iterator[Mirror]:
        processes = Processes(self._logd.processes.folder)
        processes.start(topic, command, own().environment())
        try:
            yield Mirror(topic, processes)
        finally:
            processes.kill()
