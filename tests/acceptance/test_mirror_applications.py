"""Applications stop midway on a real Kafka, and resume on three nodes after `logd mirror`."""

import json
import subprocess
import sys
import time
from collections import Counter
from contextlib import closing, contextmanager
from itertools import count, islice

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from bench import install
from bench.servers.peers import start_kafka, start_logd
from tests.compat.kafka_clients import programs
from tests.compat.kafka_clients.python.with_confluent import only, shown
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.needs import need_program
from tests.support.nodes import installed_environment
from tests.support.quorum import PATIENCE_S, wait_for
from tools.processes import Processes, kill_group

pytestmark = [pytest.mark.long, pytest.mark.timeout(3600)]

PARTITIONS = (0, 1)
#: Within the first batch of each partition, which belongs to a transaction.
TRIMMED = 37
TOPICS = ("--topic", "orders", "--topic", "counts", "--topic", "changelog__quix--.*")


def committed_records(address, topic):
    settings = {"bootstrap.servers": address, "group.id": "none", "enable.auto.commit": False}
    with closing(Consumer(settings | {"enable.partition.eof": True})) as consumer:
        for partition in PARTITIONS:
            consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
            while not (record := consumer.poll(PATIENCE_S)).error():
                yield record
            assert record.error().code() == KafkaError._PARTITION_EOF


class Orders:
    """The producer. It notes what every application must get, from its acknowledgements."""

    def __init__(self):
        #: As the programs of `scenario` show them.
        self.records = []
        self._numbers = count()

    def write(self, address):
        """Commits two transactions and aborts two, so that an aborted one ends the log."""
        producer = Producer({"bootstrap.servers": address, "transactional.id": "shop"})
        producer.init_transactions(PATIENCE_S)
        for _ in range(2):
            self.records += self._begin(producer, 300)
            producer.commit_transaction(PATIENCE_S)
            self._begin(producer, 50)
            producer.abort_transaction(PATIENCE_S)
        # A commit returns before its markers are written.
        wait_for(
            "the orders can be read",
            lambda: set(self.records) <= set(map(shown, committed_records(address, "orders"))),
        )

    def _begin(self, producer, size):
        sent, now_ms = [], time.time_ns() // 10**6
        producer.begin_transaction()
        for number in islice(self._numbers, size):
            producer.produce(
                "orders",
                str(number),
                f"customer-{number % 14}",
                partition=number % len(PARTITIONS),
                timestamp=now_ms,
                headers={"trace": "shop"},
                on_delivery=lambda _, record: sent.append(record),
            )
        assert producer.flush(PATIENCE_S) == 0
        return [
            f"{r.partition()},{now_ms},{r.key().decode()},{r.value().decode()},shop@{r.offset()}"
            for r in sent
            if r.offset() >= TRIMMED
        ]


class Group:
    """A consumer group of one library, which commits as it reads."""

    def __init__(self, library, orders):
        self._library, self._orders, self._read = library, orders, []

    @contextmanager
    def reading(self, address):
        """At the end, the group has read every order once, here or in its earlier runs."""
        with programs.running(self._library, address, CLIENT_ISOLATION="read_committed") as client:

            def read():
                return self._read + client.ask("consumed").split()

            client.expect(f"join orders {self._library}", "ok")
            client.eventually("assigned", len(PARTITIONS))
            yield
            wanted = sorted(self._orders.records)
            wait_for(f"{self._library} has read all", lambda: len(read()) >= len(wanted))
            self._read = sorted(read())
            client.expect("leave", "ok")
        assert self._read == wanted

    def catch_up(self, address):
        with self.reading(address):
            pass


def run_program(folder, package, file, *arguments):
    install.ensure(package)
    command = [install.clients(package), programs.HERE / "python" / file, *map(str, arguments)]
    process = subprocess.Popen(
        command, cwd=folder, env=installed_environment(), start_new_session=True
    )
    try:
        assert process.wait(10 * PATIENCE_S) == 0
    finally:
        kill_group(process)


class Quix:
    """The counter, whose local state holds offsets of its changelog."""

    def __init__(self, folder, orders):
        self._folder, self._orders, self._counted = folder, orders, 0

    def count(self, address, more=None, state="state"):
        more = more or len(self._orders.records) - self._counted
        run_program(self._folder, "quixstreams", "quix_counter.py", address, state, more)
        self._counted += more

    def check_counts(self, address):
        totals, wanted = Counter(), []
        for record in self._orders.records:
            customer, number = record.split(",")[2:4]
            totals[customer] += 1
            wanted.append(f"{number}:{totals[customer]}")

        def counts():
            return [record.value().decode() for record in committed_records(address, "counts")]

        wait_for("the counts can be read", lambda: len(counts()) >= len(wanted))
        assert sorted(counts()) == sorted(wanted)


def archive_with_spark(folder, orders, address):
    jars = programs.jars_of("spark").glob("*.jar")
    run_program(folder, "pyspark", "spark_archiver.py", address, *jars)
    archived = "".join(file.read_text() for file in folder.glob("archive/part-*"))
    assert sorted(archived.split()) == sorted(orders.records)


@contextmanager
def processes_in(folder):
    folder.mkdir()
    processes = Processes(folder)
    try:
        yield processes
    finally:
        processes.kill()
    assert not [log for log in folder.glob("*.log") if "Traceback" in log.read_text()]


@pytest.fixture
def kafka(tmp_path, monkeypatch):
    """Its address. A restart raises its leader epochs, which clients commit, above logd's."""
    need_program("java")
    install.ensure("kafka")
    monkeypatch.setenv("_JAVA_OPTIONS", "-Xms64m -Xmx512m -XX:TieredStopAtLevel=1")
    with processes_in(tmp_path / "kafka") as broker:
        address = start_kafka(broker, "default", 1)
        admin = AdminClient({"bootstrap.servers": address, "log_level": 0})
        for topic in "orders", "counts":
            only(admin.create_topics([NewTopic(topic, len(PARTITIONS))]))
        broker.stop()
        broker.start_again()
        admin.list_topics(timeout=2 * PATIENCE_S)
        yield address


def trim_orders(address):
    admin = AdminClient({"bootstrap.servers": address})
    for partition in PARTITIONS:
        only(admin.delete_records([TopicPartition("orders", partition, TRIMMED)]))


class Mirror:
    """The operator's commands."""

    def __init__(self, nodes, source):
        self._nodes, self._source = nodes, source
        self._shell = Shell(clean_environ(nodes.folder) | {"LOGD_BOOTSTRAP": nodes.grpc_address})

    def start(self):
        command = [sys.executable, "-m", "logd", "mirror", "run", "--from", self._source, *TOPICS]
        self._nodes.start("mirror", command, self._shell.environ)

    def has_caught_up(self):
        self._nodes.check()
        status = self._report("status")
        lags = [topic["lag"] for topic in status["topics"]]
        return lags == [0, 0, 0] and {group["state"] for group in status["groups"]} == {"copied"}

    def finish(self):
        topics = self._report("finish", *TOPICS, "-y")["topics"]
        assert [topic["finished"] for topic in topics] == [True] * 3

    def _report(self, *command):
        done = self._shell.process("mirror", *command, "--from", self._source, "-Fjson")
        assert done.returncode == 0, done.stderr.decode()
        return json.loads(done.stdout)


def test_applications_resume_with_nothing_skipped_or_repeated(tmp_path, kafka, record_figure):
    orders = Orders()
    early = Group("java-classic", orders)
    late = Group("java-consumer", orders), Group("confluent-classic", orders)
    quix = Quix(tmp_path, orders)

    orders.write(kafka)
    trim_orders(kafka)
    assert min(record.leader_epoch() for record in committed_records(kafka, "orders")) > 0
    for group in early, *late:
        group.catch_up(kafka)
    quix.count(kafka, 415)
    archive_with_spark(tmp_path, orders, kafka)
    orders.write(kafka)

    with processes_in(tmp_path / "logd") as nodes:
        logd = start_logd(nodes, "default", 3, kafka=True)
        mirror = Mirror(nodes, kafka)
        mirror.start()
        wait_for("the mirror has caught up", mirror.has_caught_up)
        with early.reading(logd):
            orders.write(kafka)
        # The mirror must follow these positions, and leave those of the early group alone.
        for group in late:
            group.catch_up(kafka)
        quix.count(kafka, 415)
        orders.write(kafka)
        mirror.finish()

        orders.write(logd)
        for group in early, *late:
            group.catch_up(logd)
        archive_with_spark(tmp_path, orders, logd)
        # So few that a new instance still needs the copied changelog for the other customers.
        quix.count(logd, 3)
        quix.count(logd, state="new-state")
        quix.check_counts(logd)
    record_figure("orders that each application got once", len(orders.records))
