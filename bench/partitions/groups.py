"""The groups that read a topic, and the check of what they have read."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, KafkaException, TopicPartition

from bench import install, interpreters
from bench.crowd.kafka_admin import end_offsets
from bench.crowd.load import Place
from bench.partitions.plan import Load
from bench.runner import Figures
from bench.runs import Child, RunError, Running

#: The first compiler is done in seconds. The second would take a core from the servers' turns.
_JVM = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xms256m")
_COMMIT_S = 60


class Groups:
    """Real consumers in processes of their own, from the topic's present end. Raises RunError."""

    def __init__(self, client: str, server: Running, places: Sequence[Place], load: Load) -> None:
        topic, servers = places[0].topic, ",".join(place.address for place in places)
        ends = {n: end for it in places if it.partitions for n, end in end_offsets(it).items()}
        names = [f"{client}-{time.time_ns():x}-{number}" for number in range(load.groups)]
        for name in names:
            _commit(servers, name, [TopicPartition(topic, n, end) for n, end in ends.items()])
        python = interpreters.own()
        if client == "logd":
            python, servers = server.python, server.processes.grpc_address
        words = [servers, topic, str(len(ends)), str(load.members)]
        if client == "java":
            commands = [[*_java(), *words, *names]]
        else:
            commands = [python.command("bench.partitions.reader", client, *words, n) for n in names]
        with ExitStack() as stack:
            self._children = [
                stack.enter_context(closing(Child(it, python.environment()))) for it in commands
            ]
            self._lines()
            self._stack = stack.pop_all()

    def _lines(self) -> list[str]:
        return [child.line() for child in self._children]

    def catch_up(self, records: int) -> float:
        """Wait until each group has so many more records. Returns their CPU seconds."""
        for child in self._children:
            child.go(str(records))
        return sum(map(float, self._lines()))

    def deliveries(self, records: int, digest: int) -> Figures:
        """Follows each `catch_up`."""
        for child in self._children:
            child.go()
        return checked([it for line in self._lines() for it in json.loads(line)], records, digest)

    def close(self) -> None:
        self._stack.close()


def checked(reports: Sequence[Mapping[str, Any]], records: int, digest: int) -> Figures:
    """The waits of all groups. Raises RunError unless each has read the acknowledged records."""
    for report in reports:
        if (count := len(report["waits"])) != records:
            raise RunError(f"a group has read {count} records, and {records} were acknowledged")
        if report["digest"] != digest:
            raise RunError("a group has read other records than those that were acknowledged")
    waits = sorted(wait for report in reports for wait in report["waits"]) or [0]
    return {f"delivery.p{n}": waits[(len(waits) - 1) * n // 100] / 1e3 for n in (50, 99)}


def _commit(servers: str, group: str, offsets: list[TopicPartition]) -> None:
    """A new Kafka first creates and loads its topic of offsets, and refuses until then."""
    deadline = time.monotonic() + _COMMIT_S
    with closing(Consumer({"bootstrap.servers": servers, "group.id": group})) as consumer:
        while True:
            try:
                consumer.commit(offsets=offsets, asynchronous=False)
                return
            except KafkaException as error:
                if time.monotonic() > deadline:
                    raise RunError(f"{group} cannot commit its start: {error}") from None
            time.sleep(0.1)


def _java() -> list[str]:
    """Without Kafka's logging library, which would write into the output."""
    install.ensure("kafka")
    folder = install.kafka_libraries()
    jars = [str(jar) for it in ("kafka-clients", "slf4j-api") for jar in folder.glob(f"{it}-*.jar")]
    source = Path(__file__).with_name("Readers.java")
    return ["java", *_JVM, "-cp", os.pathsep.join(jars), str(source)]
