"""Seeded declarations and policies have the same results on logd and on a real RabbitMQ 4."""

import json
import random
import subprocess
import time
from collections import Counter
from contextlib import closing

import pika
import pytest
from logd_client import Admin
from logd_wire.errors import InvalidRequestError
from pika.exceptions import ChannelClosedByBroker, NackError

from logd.model.vhosts import full_name
from logd.testing import serve
from tests.support.rabbitmq import rabbitmq

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

SEEDS, ROUNDS, STEPS = 20, 3, 20
PATIENCE_S = 30
QUEUES = {"q.a": "classic", "q.ab": "classic", "q.b": "quorum", "q.ba": "quorum"}
EXCHANGES = ("e.a", "e.b")
#: Fanout exchanges to the queue `sink`, which no pattern matches.
SINKS = ("sink1", "sink2")
PATTERNS = (r"^q\.", "a", "b$", r"^(?!sink|amq\.).*", r"^q\.(?!a)", r"\..*(?<!b)$", "^e|ab")
TARGETS = ("all", "all", "queues", "classic_queues", "quorum_queues", "exchanges")
VALUES = {
    "max-length": (1, 2, 3),
    "max-length-bytes": (15, 25, 35),
    "message-ttl": (0, 3_600_000, 7_200_000),
    "expires": (3_600_000, 7_200_000),
    "overflow": ("drop-head", "reject-publish"),
    "dead-letter-exchange": SINKS,
    "dead-letter-routing-key": ("k1", "k2"),
}
RARE = {
    "delivery-limit": (-1, 1, 3),
    "consumer-timeout": (3_600_000,),
    "dead-letter-strategy": ("at-most-once",),
    "max-in-memory-bytes": (10,),
    "max-in-memory-length": (10,),
    "queue-leader-locator": ("balanced",),
    "queue-master-locator": ("client-local",),
    "queue-mode": ("lazy",),
    "queue-version": (2,),
    "target-group-size": (1,),
}
WRONG = (("max-length", -1), ("message-ttl", "5"), ("expires", 0), ("overflow", "x"), ("typo", 1))


class Side:
    """One virtual host of either broker, as an application sees it."""

    def __init__(self, url, vhost):
        self.vhost, self._connection = vhost, pika.BlockingConnection(pika.URLParameters(url))
        self.close = self._connection.close
        self._open()
        self.channel.queue_declare("sink", durable=True)
        for name in SINKS:
            self.channel.exchange_declare(name, "fanout")
            self.channel.queue_bind("sink", name)
            self.channel.queue_declare(name, durable=True)
            self.channel.queue_bind(name, name)

    def _open(self):
        self.channel = self._connection.channel()
        self.channel.confirm_delivery()

    def declare(self, kind, name, arguments):
        """The reply code."""
        try:
            getattr(self.channel, f"{kind}_declare")(name, durable=True, arguments=arguments)
        except ChannelClosedByBroker as error:
            self._open()
            return error.reply_code
        return 200

    def _drain(self, queue):
        return list(iter(lambda: self.channel.basic_get(queue, auto_ack=True), (None,) * 3))

    def probe_queue(self, name):
        """What becomes of six messages: those that stay, and where the others go."""
        self._drain("sink")
        refused = 0
        for number in range(6):
            try:
                self.channel.basic_publish("", name, b"%10d" % number)
            except NackError:
                refused += 1
        # Neither broker tells when it has nothing more to drop. A mismatch is probed again.
        time.sleep(0.05)
        kept = [int(body) for *_, body in self._drain(name)]
        dead = {(got.exchange, got.routing_key) for got, *_ in self._drain("sink")}
        # RabbitMQ's quorum queues start to refuse a message or two late.
        return kept[:1] if refused and QUEUES[name] == "quorum" else kept, dead

    def probe_exchange(self, name):
        for sink in SINKS:
            self.channel.queue_purge(sink)
        self.channel.basic_publish(name, "", b"")
        return [len(self._drain(sink)) for sink in SINKS]


class Theirs(Side):
    def __init__(self, rabbit, vhost):
        self._api = rabbit.api
        assert rabbit.api("PUT", "vhosts", vhost, body={})[0] == 201
        super().__init__(rabbit.url(vhost), vhost)

    def set_policy(self, name, pattern, definition, priority, target):
        body = {"pattern": pattern, "definition": definition, "priority": priority}
        status, _ = self._api("PUT", "policies", self.vhost, name, body=body | {"apply-to": target})
        return status < 300

    def delete_policy(self, name):
        return self._api("DELETE", "policies", self.vhost, name)[0] < 300

    def queues_by_policy(self):
        queues = (self._api("GET", "queues", self.vhost, name)[1] for name in QUEUES)
        return Counter(each["policy"] for each in queues if each.get("policy"))

    def delivery_limit(self, name):
        """RabbitMQ has a default of 20, and logd has none."""
        limit = self._api("GET", "queues", self.vhost, name)[1].get("delivery_limit")
        return -1 if limit in (20, "unlimited") else limit


class Ours(Side):
    def __init__(self, node, admin, vhost):
        self._admin = admin
        super().__init__(f"amqp://{node.amqp}/{vhost}", vhost)

    def set_policy(self, name, pattern, definition, priority, target):
        try:
            self._admin.set_policy(
                name, pattern, definition, vhost=self.vhost, priority=priority, apply_to=target
            )
        except InvalidRequestError:
            return False
        return True

    def delete_policy(self, name):
        return self._admin.delete_policy(name, vhost=self.vhost)

    def queues_by_policy(self):
        return +Counter({it.name: it.queue_count for it in self._admin.list_policies(self.vhost)})

    def delivery_limit(self, name):
        config = self._admin.describe_topic(full_name(self.vhost, name)).config
        return int(config["queue.delivery_limit"])


def some(rng, values, share):
    return {key: rng.choice(each) for key, each in values.items() if rng.random() < share}


def drawn_step(rng, declared):
    values = some(rng, VALUES, 0.35) | dict([rng.choice(WRONG)] * (rng.random() < 0.1))
    alternate = some(rng, {"alternate-exchange": SINKS}, 0.4)
    number, chance = rng.randrange(4), rng.random()
    if chance < 0.35:
        # RabbitMQ chooses at random among equal priorities.
        priority = 4 * rng.randrange(-2, 3) + number
        pattern = rng.choice([*PATTERNS, *PATTERNS, "("])
        definition = values | alternate | some(rng, RARE, 0.06)
        return "set_policy", f"p{number}", pattern, definition, priority, rng.choice(TARGETS)
    if chance < 0.45:
        return "delete_policy", f"p{number}"
    if chance < 0.6 and declared:
        return rng.choice(list(declared.values()))
    if chance < 0.7:
        return "declare", "exchange", rng.choice(EXCHANGES), alternate
    name, kind = list(QUEUES.items())[number]
    values |= some(rng, {"delivery-limit": (-1, 2)}, 0.4 * (kind == "quorum"))
    arguments = {f"x-{key}": value for key, value in values.items()}
    return "declare", "queue", name, arguments | {"x-queue-type": kind}


def both(sides, method, *arguments):
    return [getattr(side, method)(*arguments) for side in sides]


def check_agree(sides, *question):
    """RabbitMQ applies and reports a policy a moment after it has answered."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        theirs, ours = both(sides, *question)
        if theirs == ours:
            return
        assert time.monotonic() < deadline, f"{question}: RabbitMQ {theirs}, logd {ours}"
        time.sleep(0.1)


@pytest.fixture(scope="module")
def brokers(tmp_path_factory):
    folder = tmp_path_factory.mktemp("rabbitmq")
    with rabbitmq(folder) as rabbit, serve() as node, Admin(node.grpc) as admin:
        # A quorum queue reports its policy at each tick.
        faster = "application:set_env(rabbit, quorum_tick_interval, 300)."
        subprocess.run(["rabbitmqctl", "eval", faster], env=rabbit.environment, check=True)
        yield rabbit, node, admin


@pytest.mark.parametrize("seed", range(SEEDS))
def test_both_brokers_give_the_same_answers_and_settings(brokers, seed):
    rabbit, node, admin = brokers
    rng, vhost, declared = random.Random(seed), f"seed{seed}", {}
    with closing(Theirs(rabbit, vhost)) as theirs, closing(Ours(node, admin, vhost)) as ours:
        sides = theirs, ours
        for _ in range(ROUNDS):
            for _ in range(STEPS):
                step = drawn_step(rng, declared)
                expected, answer = both(sides, *step)
                assert answer == expected, json.dumps(step)
                if answer == 200:
                    declared[step[2]] = step
            check_agree(sides, "queues_by_policy")
            for _, kind, name, _ in declared.values():
                check_agree(sides, f"probe_{kind}", name)
                if QUEUES.get(name) == "quorum":
                    check_agree(sides, "delivery_limit", name)
    assert rabbit.api("DELETE", "vhosts", vhost)[0] == 204
