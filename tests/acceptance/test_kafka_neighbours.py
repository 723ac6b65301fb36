"""Idle and broken connections to a node's Kafka port cost little, and a real client works on."""

from __future__ import annotations

import random
import resource
import socket
import struct
from contextlib import ExitStack, closing, suppress

import confluent_kafka
import pytest
from logd_client import Admin
from logd_wire.limits import MIB

from tests.support.kafka import fetching, frame
from tests.support.nodes import RealNode
from tests.support.quorum import PATIENCE_S

pytestmark = [
    pytest.mark.acceptance,
    pytest.mark.unforked,
    pytest.mark.xdist_group("kafka-neighbours"),
]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(limits[0], 4_096), limits[1]))
    with RealNode(tmp_path_factory.mktemp("node") / "data").with_kafka() as started:
        with Admin(started.address) as admin:
            admin.create_topic("work", partitions=1)
        yield started
        assert "Traceback" not in started.log_path.read_text()
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


@pytest.fixture(scope="module")
def round_trip(node):
    errors = []
    settings = {"bootstrap.servers": node.kafka, "error_cb": errors.append}
    producer = confluent_kafka.Producer(settings)
    with closing(confluent_kafka.Consumer(settings | {"group.id": "workers"})) as consumer:
        consumer.assign([confluent_kafka.TopicPartition("work", 0, 0)])

        def send_and_read():
            value = random.randbytes(900_000)
            producer.produce("work", value)
            assert producer.flush(PATIENCE_S) == 0
            assert consumer.poll(PATIENCE_S).value() == value
            assert not errors

        send_and_read()
        yield send_and_read
    producer.close()


def connect(node):
    return socket.create_connection(tuple(node.kafka.split(":")), PATIENCE_S)


def test_a_thousand_idle_connections(node, round_trip, record_figure):
    before = node.memory_bytes()
    with ExitStack() as stack:
        for _ in range(1_000):
            idle = stack.enter_context(connect(node))
            idle.sendall(frame("ApiVersions", 0))
            assert idle.recv(4_096)
        grown = (node.memory_bytes() - before) / MIB
        round_trip()
    record_figure("kafka_1000_idle_connections_mib", round(grown, 1))
    assert grown <= 20


def test_a_client_that_asks_for_gigabytes_and_never_reads(node, round_trip, record_figure):
    before = node.memory_bytes()
    with connect(node) as deaf:
        deaf.sendall(frame("Fetch", 12, **fetching("work", 0)) * 2_000)
        assert deaf.recv(1, socket.MSG_PEEK)
        for _ in range(20):
            round_trip()
        grown = (node.memory_bytes() - before) / MIB
    record_figure("kafka_unread_responses_mib", round(grown, 1))
    assert grown <= 32


def test_a_frame_of_two_gib_is_refused_by_its_length(node, round_trip):
    with connect(node) as large:
        large.sendall(struct.pack(">i", 2**31 - 1))
        assert large.recv(1) == b""
    round_trip()
    assert "limits.kafka_frame_bytes" in node.log_path.read_text()


def test_random_bytes(node, round_trip):
    before, dice = node.memory_bytes(), random.Random(1)
    for number in range(600):
        noise = dice.randbytes(dice.randrange(4, 300))
        if number % 3:  # behind a valid header, so that the decoders see it
            header = (10 + len(noise), dice.randrange(24), dice.randrange(8), number, -1)
            noise = struct.pack(">ihhih", *header) + noise
        with connect(node) as noisy:
            noisy.sendall(noise)
            with suppress(OSError):  # the node may have closed first
                noisy.shutdown(socket.SHUT_WR)
            with suppress(ConnectionError):
                while noisy.recv(65_536):
                    pass
        if number % 100 == 99:
            round_trip()
    assert node.memory_bytes() - before <= 32 * MIB
