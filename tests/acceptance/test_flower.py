"""Flower's broker page on three nodes, before and after the queue's node is killed."""

import re
from contextlib import closing
from http.client import HTTPConnection

import pika
import pytest

from bench import install
from tests.support.management import over_http
from tests.support.nodes import free_port
from tests.support.quorum import RealCluster, wait_for
from tools.processes import HOST, Processes

pytestmark = [pytest.mark.proof, pytest.mark.timeout(600)]


def row_of_queue(port):
    """The name, messages, unacknowledged, ready and consumers that Flower shows."""
    with closing(HTTPConnection(HOST, port, timeout=60)) as client:
        client.request("GET", "/broker")
        return re.findall(r"<td[^>]*>(.*?)</td>", client.getresponse().read().decode())[:5]


def test_the_broker_page_lists_the_queue(tmp_path, request):
    install.ensure("flower")
    cluster, flower, port = RealCluster(tmp_path), Processes(tmp_path), free_port()
    request.addfinalizer(flower.kill)
    admins = {number: f"{HOST}:{free_port()}" for number in cluster.nodes}
    for number, node in cluster.nodes.items():
        node.with_amqp().set("LOGD__LISTENERS__ADMIN", admins[number])
    urls = {number: f"amqp://{node.amqp}" for number, node in cluster.nodes.items()}
    with cluster:
        with pika.BlockingConnection(pika.URLParameters(urls[1])) as connection:
            connection.channel().queue_declare("celery", durable=True)
        leader = int(over_http(admins[1], "queues")[1][0]["node"].removeprefix("logd@"))
        other = leader % 3 + 1
        command = [str(install.clients("flower")), "-m", "celery", "-b", urls[other], "flower"]
        api = f"--broker-api=http://guest:guest@{admins[other]}/api/"
        flower.start("flower", [*command, api, f"--address={HOST}", f"--port={port}"])
        flower.wait_for_port(port)
        with pika.BlockingConnection(pika.URLParameters(urls[other])) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for _ in range(5):
                channel.basic_publish("", "celery", b"task")
            channel.basic_qos(prefetch_count=2)
            next(channel.consume("celery"))
            expected = ["celery", "5", "2", "3", "1"]
            wait_for("Flower shows the queue", lambda: row_of_queue(port) == expected)
            cluster.nodes[leader].kill()
            wait_for("Flower shows it without its node", lambda: row_of_queue(port) == expected)
