"""A node without what macOS lacks. Its clients here are those of Linux, but for the fixture's."""

import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

import confluent_kafka
import grpc
import pika
import pytest
from logd_client import Admin, Consumer, Producer, TopicPartition

from tests.support.certificates import Authority
from tests.support.nodes import ROOT, RealNode, environment, free_port
from tests.support.quorum import RealCluster
from tools import like_macos

PRODUCTION = "run production on Linux"
SERVING = b"\x08\x01"

APPLICATION_TEST = """
import select
from logd_client import App, Consumer, Producer, TopicPartition

def test_a_record_and_a_job(logd_node):
    assert not hasattr(select, "epoll")
    with Producer(logd_node.grpc) as producer:
        sent = producer.send_and_wait("greetings", "hello")
    with Consumer(bootstrap_servers=logd_node.grpc) as consumer:
        consumer.assign([TopicPartition("greetings", sent.partition)])
        consumer.seek_to_beginning()
        assert consumer.getone(timeout=30).value == b"hello"
    app, welcomed = App(logd_node.grpc), []

    @app.queue("welcomes").task
    def welcome(name):
        welcomed.append(name)
        app.stop()

    welcome.send("ann")
    app.run()
    assert welcomed == ["ann"]
"""


def on_macos(node):
    node.set("PYTHONPATH", like_macos.environment(environment())["PYTHONPATH"])
    return node.traced(*like_macos.wrapped([]))


def python(*arguments, cwd=ROOT):
    done = subprocess.run(
        like_macos.wrapped([sys.executable, *arguments]),
        env=like_macos.environment(environment()),
        cwd=cwd,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def write(bootstrap, topic, values):
    with Producer(bootstrap) as producer:
        for value in values:
            producer.send_and_wait(topic, value, partition=0)


def read(bootstrap, topic, count):
    with Consumer(bootstrap_servers=bootstrap) as consumer:
        consumer.assign([TopicPartition(topic, 0)])
        consumer.seek_to_beginning()
        return [consumer.getone(timeout=60).value for _ in range(count)]


def health(channel):
    with channel:
        return channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=30)


def socket_folders(pid):
    parents = {Path(tempfile.gettempdir()), Path("/tmp")}
    return [folder for parent in parents for folder in parent.glob(f"logd-sockets-{pid}-*")]


@pytest.mark.essential
def test_the_fixture_serves_a_record_and_a_job(tmp_path):
    (tmp_path / "test_application.py").write_text(APPLICATION_TEST)
    plugin = ("--disable-plugin-autoload", "-p", "logd.testing.pytest_plugin")
    assert "1 passed" in python("-m", "pytest", "-q", *plugin, cwd=tmp_path)


def test_a_failover_loses_nothing(tmp_path):
    cluster, values = RealCluster(tmp_path), [b"%d" % number for number in range(60)]
    for node in cluster.nodes.values():
        on_macos(node)
    with cluster:
        first = cluster.controller()
        replicas = [first, *(cluster.nodes.keys() - {first})]
        with cluster.admin() as admin:
            admin.create_topic("orders", replica_assignment=[replicas])
        write(cluster.bootstrap, "orders", values[:30])
        cluster.nodes[first].kill()
        write(cluster.bootstrap, "orders", values[30:])
        assert read(cluster.bootstrap, "orders", len(values)) == values
        cluster.nodes[first].start()
        cluster.wait_complete()
        cluster.stop(last=cluster.controller())


def test_a_killed_node_keeps_its_records_and_leaves_no_sockets(tmp_path):
    # A file system that ignores case would confuse folders with these names.
    topics = ("orders", "Orders")
    with on_macos(RealNode(tmp_path / "data")) as node:
        for topic in topics:
            with Admin(node.address) as admin:
                admin.create_topic(topic, partitions=1)
            write(node.address, topic, [topic])
        killed = node.pid
        (folder,) = socket_folders(killed)
        assert folder.stat().st_mode & 0o777 == 0o700
        node.kill()
        assert node.log_path.read_text().count(PRODUCTION) == 1

        stopped = node.start().pid
        assert [read(node.address, topic, 1) for topic in topics] == [[b"orders"], [b"Orders"]]
        assert node.stop() == 0
    assert socket_folders(killed) == socket_folders(stopped) == []
    paths = [str(path).lower() for path in node.data_dir.rglob("*")]
    assert len(paths) == len(set(paths))


def test_a_node_for_development_serves_every_protocol(tmp_path):
    admin = f"127.0.0.1:{free_port()}"
    node = RealNode(tmp_path / "data", flags=("--dev", "--no-console")).with_kafka().with_amqp()
    node.set("LOGD__LISTENERS__ADMIN", admin)
    with tempfile.TemporaryDirectory(dir="/tmp") as short:
        node.set("LOGD__LISTENERS__LOCAL", f"{short}/local.sock")
        with on_macos(node):
            producer = confluent_kafka.Producer({"bootstrap.servers": node.kafka})
            producer.produce("from-kafka", b"x" * 500_000, partition=0)
            assert producer.flush(30) == 0
            assert read(node.address, "from-kafka", 1) == [b"x" * 500_000]

            with pika.BlockingConnection(pika.URLParameters(f"amqp://{node.amqp}")) as connection:
                channel = connection.channel()
                channel.queue_declare("mail", durable=True)
                channel.basic_publish("", "mail", b"hello")
                assert next(channel.consume("mail", inactivity_timeout=30))[2] == b"hello"

            assert health(grpc.insecure_channel(node.address)) == SERVING
            assert health(grpc.insecure_channel(f"unix:{short}/local.sock")) == SERVING
            with urllib.request.urlopen(f"http://{admin}/metrics", timeout=30) as answer:
                assert b"\nprocess_cpu_seconds_total " in answer.read()
            assert node.stop() == 0
    log = node.log_path.read_text()
    assert PRODUCTION not in log and "Traceback" not in log


def test_grpcio_is_served_with_tls(tmp_path):
    authority = Authority(tmp_path / "tls")
    with on_macos(RealNode(tmp_path / "data", settings=authority.node().environment())) as node:
        assert health(grpc.secure_channel(node.address, authority.credentials())) == SERVING
        assert node.stop() == 0
