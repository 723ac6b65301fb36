"""Crowds of clients, and a real node with default settings in a cgroup with 512 MiB."""

import os
import resource
import select
import socket
import struct
from contextlib import ExitStack, suppress

import pytest
from logd_client import Admin, Producer
from logd_proto.v1 import log_pb2
from logd_wire.http2 import frames
from logd_wire.limits import KIB, MIB

from logd.amqp import methods
from logd.amqp.frames import PROTOCOL_HEADER
from logd.kafka.schema import SCHEMAS
from logd.rpc.fetch import METHOD
from tests.support.cgroups import entering, limited_cgroup
from tests.support.kafka import batch, fetching, frame, producing, response_of
from tests.support.nodes import RealNode
from tests.support.quorum import RealCluster, wait_for

pytestmark = [pytest.mark.acceptance, pytest.mark.long, pytest.mark.timeout(900)]

LIMIT_BYTES = 512 * MIB
#: Version 1 of cgroups counts sockets apart, and only once they have a limit. This one is no bound.
SOCKETS = "memory.kmem.tcp."


@pytest.fixture
def cgroup():
    with limited_cgroup(LIMIT_BYTES) as folder:
        if (folder / f"{SOCKETS}limit_in_bytes").exists():
            (folder / f"{SOCKETS}limit_in_bytes").write_text(str(16 * LIMIT_BYTES))
        yield folder


@pytest.fixture
def check_peak(cgroup, record_figure):
    def check(node):
        assert node.alive, node.log_tail()
        file = cgroup / f"{SOCKETS}max_usage_in_bytes"
        process = node.memory_bytes(peak=True)
        sockets = int(file.read_text()) if file.exists() else 0
        record_figure("peak of the node, MiB", process / MIB)
        record_figure("peak of its sockets, MiB", sockets / MIB)
        assert process + sockets < LIMIT_BYTES

    return check


@pytest.fixture
def node(tmp_path, cgroup):
    with RealNode(tmp_path / "data").with_kafka().with_amqp().traced(*entering(cgroup)) as node:
        yield node


class Crowd(ExitStack):
    """Connections that read nothing by themselves."""

    def __init__(self, address):
        super().__init__()
        resource.setrlimit(
            resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2
        )
        host, port = address.split(":")
        self._address, self._ends, self.open = (host, int(port)), select.poll(), {}
        self.callback(lambda: [each.close() for each in self.open.values()])

    def join(self, count, request, receive_bytes=4 * KIB):
        for number in range(count):
            one = socket.socket()
            self.open[one.fileno()] = one
            self._ends.register(one, select.POLLRDHUP)
            one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_bytes)
            one.settimeout(120)
            with suppress(ConnectionError):
                one.connect(self._address)
                one.sendall(request)
            if number % 100 == 0:
                self.drop_refused()

    def drop_refused(self):
        for fileno, _ in self._ends.poll(0):
            self._ends.unregister(fileno)
            self.open.pop(fileno).close()


class Client(ExitStack):
    def __init__(self, address):
        super().__init__()
        self.socket = self.enter_context(socket.create_connection(address.split(":"), 180))
        self._responses = self.enter_context(self.socket.makefile("rb"))

    def receive(self, api, version):
        size = struct.unpack(">ii", self._responses.read(8))[0]
        return response_of(SCHEMAS[api], version, self._responses.read(size - 4))

    def fetch(self, topic):
        self.socket.sendall(frame("Fetch", 11, **fetching(topic, 0)))
        return self.receive("Fetch", 11)["responses"][0]["partitions"][0]


def create(node, topic, records=0, size=4_000, **options):
    with Admin(node.address) as admin:
        admin.create_topic(topic, **{"partitions": 1, **options})
        topic_id = bytes.fromhex(admin.describe_topic(topic).id)
    with Producer(node.address, compression_type="none", batch_size=size) as producer:
        for _ in range(records):
            producer.send(topic, os.urandom(size))
    return topic_id


def test_acks_1_beside_a_frozen_follower(tmp_path, cgroup, check_peak):
    """The long session keeps the follower in sync, so nothing is committed."""
    cluster = RealCluster(tmp_path, settings={"LOGD__NODE__SESSION_MS": "60s"})
    leader = cluster.nodes[1].with_kafka().traced(*entering(cgroup))
    with cluster:
        with cluster.admin() as admin:
            admin.create_topic("t", replica_assignment=[[1, 2]], config={"min.insync.replicas": 2})
        with Client(leader.kafka) as client, Client(leader.kafka) as patient:
            wait_for("it leads", lambda: not client.fetch("t")["error_code"])
            requests = frame("Produce", 9, **producing("t", batch(bytes(3_900)), acks=1)) * 256
            cluster.nodes[2].freeze()
            for _ in range(700):
                client.socket.sendall(requests)
                # One batch that waits for the follower must not keep those around it.
                patient.socket.sendall(frame("Produce", 9, **producing("t", batch(b"all"))))
                for _ in range(256):
                    (topic,) = client.receive("Produce", 9)["responses"]
                    assert not topic["partition_responses"][0]["error_code"]
            assert client.fetch("t")["high_watermark"] == 0
        check_peak(leader)
        cluster.nodes[2].thaw()


def test_5000_readers_of_2000_partitions(node, check_peak, record_figure):
    create(node, "t", partitions=2_000)
    create(node, "small", records=1)
    request = frame("Fetch", 11, **fetching("t", *[0] * 2_000, max_wait_ms=500))
    with Client(node.kafka) as bystander, Crowd(node.kafka) as crowd:
        bystander.fetch("small")
        crowd.join(5_000, request, receive_bytes=128 * KIB)
        assert bystander.fetch("small")["records"]
        answered = 0
        for each in crowd.open.values():
            each.settimeout(600)
            with suppress(ConnectionError), each.makefile("rb") as stream:
                answered += bool(stream.read(int.from_bytes(stream.read(4))))
        record_figure("readers that were answered", answered)
        assert answered > 1_000
    check_peak(node)


def of_kafka(node, size):
    create(node, "t", records=2 * MIB // size, size=size)
    return node.kafka, frame("Fetch", 11, **fetching("t", 0)) * 4


def of_logd(node, size):
    """Four streams on each connection, whose windows stay closed."""
    return node.address, fetch_streams(create(node, "t", 2 * MIB // size, size), 1, streams=4)


def fetch_streams(topic_id, partitions, streams):
    common = {"topic_id": topic_id, "leader_epoch": -1}
    wanted = [{"subscription_id": at, "partition": at, **common} for at in range(partitions)]
    message = log_pb2.FetchRequest(add=wanted, credit_bytes=64 * MIB).SerializeToString()
    data = struct.pack(">?I", 0, len(message)) + message
    headers = frames.header_block([(":path", METHOD), ("content-type", "application/grpc")])
    request = frames.PREFACE
    request += frames.frame(frames.SETTINGS, 0, 0, frames.SETTING.pack(frames.OWN_CLIENT, 1))
    for stream in range(1, 2 * streams, 2):
        request += frames.frame(frames.HEADERS, frames.END_HEADERS, stream, headers)
        for at in range(0, len(data), frames.DEFAULT_FRAME_BYTES):
            part = data[at : at + frames.DEFAULT_FRAME_BYTES]
            request += frames.frame(frames.DATA, 0, stream, part)
    return request


def test_5000_streams_of_1000_partitions(node, check_peak):
    request = fetch_streams(create(node, "t", partitions=1_000), 1_000, streams=1)
    create(node, "small", records=1)
    with Client(node.kafka) as bystander, Crowd(node.address) as crowd:
        bystander.fetch("small")
        crowd.join(5_000, request)
        for each in crowd.open.values():
            seen = b""
            with suppress(ConnectionError):
                # The headers of a response, or the trailers of a refusal.
                while b"application/grpc" not in seen and (more := each.recv(4 * KIB)):
                    seen += more
        assert bystander.fetch("small")["records"]
    check_peak(node)


def test_3400_stalled_amqp_consumers(node, check_peak):
    """Each step of the handshake waits for its reply, so all connections take it together."""
    create(node, "t", records=1)
    create(node, "q", records=30_000, config={"queue": "true"})
    steps = (
        methods.encode(0, "connection.start-ok", {}, "PLAIN", b"\0guest\0guest", ""),
        methods.encode(0, "connection.tune-ok", 0, 0, 0)
        + methods.encode(0, "connection.open", "/", "", False),
        methods.encode(1, "channel.open", ""),
        methods.encode(1, "basic.consume", "q", b"c", *[False] * 4, {}),
    )
    with Client(node.kafka) as bystander, Crowd(node.amqp) as crowd:
        bystander.fetch("t")
        for _ in range(34):
            known = set(crowd.open.values())
            crowd.join(100, PROTOCOL_HEADER)
            for step in steps:
                for each in set(crowd.open.values()) - known:
                    with suppress(ConnectionError):
                        each.recv(4 * KIB)
                        each.sendall(step)
        with Admin(node.address) as admin:
            counts = []

            def has_settled():
                counts.append(admin.queue("q").counts().waiting)
                return counts[-20:] == [counts[-1]] * 20

            wait_for("no more is delivered", lambda: has_settled() or has_closed_stalled(node))
        assert min(counts) < 25_000
        assert bystander.fetch("t")["records"]
    check_peak(node)


def has_closed_stalled(node):
    return " not read" in node.log_path.read_text()


@pytest.mark.parametrize(
    ("port", "size"), [(of_kafka, 4_000), (of_kafka, 100_000), (of_logd, 4_000)]
)
def test_34000_stalled_readers(node, check_peak, port, size):
    address, request = port(node, size)
    with Client(node.kafka) as bystander, Crowd(address) as crowd:
        bystander.fetch("t")
        crowd.join(34_000, request)
        assert bystander.fetch("t")["records"]
        for each in crowd.open.values():
            with suppress(ConnectionError):
                each.recv(1, socket.MSG_PEEK)
        assert bystander.fetch("t")["records"]
    check_peak(node)
