"""The guide's own commands move a real RabbitMQ to three secured nodes, and back."""

import json
import os
import re
import shutil
import subprocess
import time
from contextlib import ExitStack, contextmanager
from itertools import islice
from urllib.parse import quote

import pika
import pytest
from pika.exceptions import AMQPConnectionError, ChannelClosedByBroker

from bench import install
from bench.servers import securing
from bench.servers.peers import start_logd
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.nodes import ROOT, installed_environment
from tests.support.quorum import PATIENCE_S, wait_for
from tests.support.rabbitmq import rabbitmq
from tests.support.reader import Reader
from tools.processes import HOST, Processes, kill_group

pytestmark = [pytest.mark.proof, pytest.mark.timeout(1800)]

PAGE = (ROOT / "docs/migrating/rabbitmq-move.md").read_text()
#: The parts of the page, between which the applications act.
STEPS = r"## 2\.|## 3\.|When every count is 0|## The way back|Restart the consumers and then"
TASKS = MORE = 100
QUORUM = {"x-queue-type": "quorum"}
ORDERS, MAIL = "orders:tea%20time", "mail:p%C3%A4ssword"


def set_up(rabbit):
    def rights(pattern):
        return dict.fromkeys(("configure", "write", "read"), pattern)

    failed = {"dead-letter-exchange": "", "dead-letter-routing-key": "orders.failed"}
    for *path, body in (
        ("vhosts", "shop", {}),
        # logd has a super user of this name, whose export must not lock this one out.
        ("users", "admin", {"password": "carrots", "tags": "administrator"}),
        ("users", "orders", {"password": "tea time", "tags": ""}),
        ("users", "mail", {"password": "pässword", "tags": "monitoring"}),
        ("permissions", "shop", "orders", rights(r"^orders(\..*)?$")),
        ("permissions", "/", "mail", rights(r"celery|^amq\.default$")),
        ("policies", "shop", "failed", {"pattern": r"\.new$", "definition": failed, "priority": 1}),
        ("policies", "shop", "short", {"pattern": "^orders", "definition": {"max-length": 3}}),
        ("policies", "/", "day", {"pattern": "^celery$", "definition": {"message-ttl": 86400000}}),
        ("queues", "shop", "payroll", {"durable": True}),
    ):
        assert rabbit.api("PUT", *path, body=body)[0] == 201


class Shop:
    """A pika application that knows only its broker's address. It numbers its orders."""

    def __init__(self):
        self.sent = self.received = 0

    @contextmanager
    def connected(self, url):
        with pika.BlockingConnection(pika.URLParameters(url)) as connection:
            channel = connection.channel()
            channel.exchange_declare("orders", "topic", durable=True)
            channel.queue_declare("orders.new", durable=True)
            channel.queue_declare("orders.failed", durable=True, arguments=QUORUM)
            channel.queue_bind("orders.new", "orders", "order.#")
            yield channel

    def send(self, url, count):
        with self.connected(url) as channel:
            channel.tx_select()
            for number in range(self.sent, self.sent + count):
                channel.basic_publish("orders", "order.paid", *order(number))
                if number % 1000 == 0:
                    channel.tx_commit()
            channel.tx_commit()
        self.sent += count

    def receive_all(self, url):
        """Every order comes once, in order and unchanged."""
        with self.connected(url) as channel:
            channel.basic_qos(prefetch_count=1000)
            deliveries = channel.consume("orders.new", inactivity_timeout=PATIENCE_S)
            for delivery, properties, body in islice(deliveries, self.sent - self.received):
                assert (body, properties) == order(self.received)
                self.received += 1
                if self.received % 200 == 0 or self.received == self.sent:
                    channel.basic_ack(delivery.delivery_tag, multiple=True)
            channel.cancel()
            assert (self.received, channel.basic_get("orders.new")[2]) == (self.sent, None)

    def check_policy_and_rights(self, url):
        with self.connected(url) as channel:
            channel.confirm_delivery()
            channel.basic_publish("orders", "order.bad", b"bad")
            channel.basic_reject(channel.basic_get("orders.new")[0].delivery_tag, requeue=False)
            dead = channel.consume("orders.failed", auto_ack=True, inactivity_timeout=PATIENCE_S)
            assert next(dead)[2] == b"bad"
            with pytest.raises(ChannelClosedByBroker, match="403"):
                channel.basic_get("payroll")
        with pytest.raises(AMQPConnectionError, match="403"):
            pika.BlockingConnection(pika.URLParameters(url.replace(ORDERS, "orders:wrong")))


def order(number):
    user_id = "orders" if number % 2 else None
    properties = pika.BasicProperties(delivery_mode=2, user_id=user_id, headers={"n": number})
    return b"%0100d" % number, properties


class Mail:
    """Runs the Celery application's sender and worker."""

    def __init__(self, folder, ca):
        install.ensure("celery")
        shutil.copy(ROOT / "tests/support/celery_mail.py", folder)
        (folder / "done").mkdir()
        self._folder, self.sent = folder, 0
        # This stands for the machine's store of authorities.
        self._environ = installed_environment(SSL_CERT_FILE=ca)

    def _start(self, url, *module):
        command = [install.clients("celery"), "-m", *module]
        return subprocess.Popen(
            command, cwd=self._folder, env=self._environ | {"BROKER": url}, start_new_session=True
        )

    def send(self, url):
        assert self._start(url, "celery_mail", str(self.sent), str(self.sent + TASKS)).wait() == 0
        self.sent += TASKS

    def work_off(self, url):
        worker = self._start(url, "celery", "-q", "-A", "celery_mail", "worker", "-c", "1")
        try:
            done = self._folder / "done"
            wait_for("every task has run", lambda: len(os.listdir(done)) == self.sent)
            worker.terminate()
            worker.wait(PATIENCE_S)
        finally:
            kill_group(worker)


@contextmanager
def secured_nodes(folder):
    """Yields the AMQP addresses, and the variables of a super user's shell."""
    folder.mkdir()
    processes = Processes(folder)
    try:
        nodes = start_logd(processes, "default", 3, amqp=True, secured=True).split(",")
        names = ("LOGD_SSL_CAFILE", "LOGD_SASL_USERNAME", "LOGD_SASL_PASSWORD")
        login = dict(zip(names, securing.client_options(folder).values(), strict=True))
        addresses = [f"{HOST}:{node.rpartition(':')[2]}" for node in nodes]
        yield addresses, login | {"LOGD_BOOTSTRAP": processes.grpc_address}
    finally:
        processes.kill()
    assert not [log for log in folder.glob("*.log") if "Traceback" in log.read_text()]


def definitions_of(rabbit):
    """Every entry of its export, in a form that compares."""
    found = rabbit.api("GET", "definitions")[1]
    lists = ("vhosts", "users", "permissions", "policies", "exchanges", "queues", "bindings")
    return {json.dumps(each, sort_keys=True) for name in lists for each in found[name]}


@pytest.mark.parametrize("backlog", [1_000, 100_000])
def test_the_guide_moves_two_applications_and_back(tmp_path, backlog, record_figure):
    def is_rabbitmq_empty():
        reader.follow(counting)
        return {line.split()[-1] for line in reader.printed.splitlines()} == {"0"}

    with ExitStack() as stack:
        rabbit = stack.enter_context(rabbitmq(tmp_path / "rabbitmq"))
        nodes, login = stack.enter_context(secured_nodes(tmp_path / "logd"))
        environ, ca = clean_environ(tmp_path) | rabbit.environment | login, login["LOGD_SSL_CAFILE"]
        shop, mail = Shop(), Mail(tmp_path, ca)
        reader = stack.enter_context(Reader(tmp_path, environ))
        page = PAGE.replace('["logd-1.example.com:5671"]', repr(nodes))
        page = page.replace("/etc/rabbitmq/logd-ca.pem", ca)
        importing, shovelling, counting, finishing, returning, ending = re.split(STEPS, page)
        old_shop, old_mail = rabbit.url("shop", ORDERS), rabbit.url("/", MAIL)
        new_shop = f"amqps://{ORDERS}@{nodes[1]}/shop?ssl_options={quote(repr({'ca_certs': ca}))}"
        new_mail = f"amqps://{MAIL}@{nodes[2]}//"

        set_up(rabbit)
        shop.check_policy_and_rights(old_shop)
        shop.send(old_shop, backlog)
        mail.send(old_mail)
        original = definitions_of(rabbit)

        reader.follow(importing)
        again = Shell(environ).out("definitions", "import", f"{tmp_path}/rabbitmq.json", "-Fjson")
        assert json.loads(again)["changes"] == []
        began = time.monotonic()
        reader.follow(shovelling)
        shop.send(old_shop, MORE)
        wait_for("RabbitMQ is empty", is_rabbitmq_empty, 600)
        record_figure(f"step 2 with {backlog} messages, s", round(time.monotonic() - began))
        shop.send(new_shop, MORE)
        mail.send(new_mail)
        reader.follow(finishing)
        shop.receive_all(new_shop)
        mail.work_off(new_mail)
        shop.check_policy_and_rights(new_shop)

        # The way back must bring these from logd's export.
        for path in ("vhosts", "shop"), ("users", "orders"), ("policies", "/", "day"):
            assert rabbit.api("DELETE", *path)[0] == 204
        shop.send(new_shop, 10 * MORE)
        mail.send(new_mail)
        reader.follow(returning)
        shop.receive_all(old_shop)
        mail.work_off(old_mail)
        reader.follow(ending)
        shop.check_policy_and_rights(old_shop)
        assert original - definitions_of(rabbit) == set()
    record_figure(f"orders received once and in order, backlog of {backlog}", shop.received)
