"""The management API under a real Flower, and beside a real RabbitMQ."""

import re
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPConnection

import pika
import pytest

from bench import install
from tests.support.logins import basic
from tests.support.management import over_http
from tests.support.nodes import RealNode, free_port
from tests.support.quorum import RealCluster, wait_for
from tests.support.rabbitmq import rabbitmq
from tools.processes import HOST, Processes

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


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


QUEUE = "name,vhost,durable,auto_delete,exclusive,type,arguments,state,consumers,messages"
QUEUE += ",messages_ready,messages_unacknowledged,message_stats.publish,message_stats.deliver_get"
COMPARED = (
    f"queues/%2F/Mail.high?columns={QUEUE}",
    "queues/?columns=name",
    "queues/%2F?page=1&use_regex=true&pagination=false&name=%5Email&page_size=100&columns=name",
    "queues/%2F?page=1&use_regex=true&name=nothing",
    "queues?page=2&page_size=1&name=MAIL&columns=name",
    "queues/%2F/Mail.high/bindings?columns=source,vhost,destination,destination_type,routing_key",
    "exchanges/%2F/amq.default?columns=name,vhost,type,durable,auto_delete,internal,arguments",
    "health/checks/alarms",
)


@contextmanager
def with_a_backlog(url):
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for name in ("Mail.high", "mail.low", "other"):
            channel.queue_declare(name, durable=True, arguments={"x-queue-type": "classic"})
        channel.queue_bind("Mail.high", "amq.topic", "mail.#")
        for _ in range(5):
            channel.basic_publish("amq.topic", "mail.new", b"m")
        channel.basic_get("Mail.high")
        yield


def test_rabbitmq_gives_the_same_answers(tmp_path):
    ask = partial(over_http, Authorization=basic("guest", "guest"))
    ours = f"{HOST}:{free_port()}"
    node = RealNode(tmp_path / "logd", settings={"LOGD__LISTENERS__ADMIN": ours}).with_amqp()
    with (
        node,
        rabbitmq(tmp_path / "rabbitmq") as peer,
        with_a_backlog(f"amqp://{node.amqp}"),
        with_a_backlog(peer.url()),
    ):
        theirs = f"{HOST}:{peer.http_port}"

        def agree(target):
            answers = ask(ours, target), ask(theirs, target)
            print(answers)
            return answers[0] == answers[1]

        # RabbitMQ's counts lag.
        for target in COMPARED:
            wait_for(f"both give one answer to {target}", partial(agree, target))
        totals = ask(ours, "overview")[1]["queue_totals"].items()
        wait_for(
            "the sums agree", lambda: totals <= ask(theirs, "overview")[1]["queue_totals"].items()
        )
        for target in ("queues/%2F/missing", "queues?page=9", "queues?page=1&page_size=501"):
            assert ask(ours, target)[0] == ask(theirs, target)[0], target
