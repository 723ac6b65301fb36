"""RabbitMQ definitions with limited users, and the answers that RabbitMQ 4 gives to their calls."""

from __future__ import annotations

import hashlib
import json
import re
from base64 import b64encode
from contextlib import contextmanager
from operator import methodcaller as call
from urllib.parse import quote

import pika
from pika.exceptions import AMQPConnectionError, ChannelClosedByBroker

from logd.definitions import access
from logd.definitions.document import Document
from logd.definitions.plan import Plan

PASSWORD = "pässword"
REPLY_TO = "amq.rabbitmq.reply-to"


def hashed(algorithm="sha256"):
    return b"salt" + hashlib.new(algorithm, b"salt" + PASSWORD.encode()).digest()


def user(name, algorithm="sha256", tags=()):
    return {
        "name": name,
        "password_hash": b64encode(hashed(algorithm)).decode(),
        "hashing_algorithm": f"rabbit_password_hashing_{algorithm}",
        "tags": list(tags),
        "limits": {},
    }


def permission(name, configure=".*", write=".*", read=".*", vhost="shop"):
    return {"user": name, "vhost": vhost, "configure": configure, "write": write, "read": read}


DEFINITIONS = {
    "vhosts": [
        {"name": "shop"},
        {
            "name": "empty",
            "metadata": {"description": "é", "tags": ["a"], "default_queue_type": "quorum"},
        },
    ],
    "users": [
        user("all"),
        user("caller", "sha512"),
        user("keyed", "md5"),
        user("locked") | {"password_hash": ""},
        user("orders"),
        user("plain"),
        user("shovel", tags=["impersonator"]),
    ],
    "permissions": [
        permission("all"),
        permission("caller", "", r"^amq\.default$", "^$"),
        permission("keyed"),
        permission("locked"),
        permission("orders", r"^(orders|amq\.gen)", "orders", r"^(orders|events)$"),
        permission("plain", *[r"^(?!amq\.).*"] * 3),
        permission("shovel"),
    ],
    "topic_permissions": [
        {"user": "keyed", "vhost": "shop", "exchange": "amq.direct", "write": "", "read": ""},
        {
            "user": "keyed",
            "vhost": "shop",
            "exchange": "events",
            "write": r"^{vhost}\.{username}\.",
            "read": r"^public\.",
        },
    ],
}


def imported(admin, **lists):
    plan = Plan()
    access.plan(admin, Document(json.dumps(lists)), plan)
    plan.apply(lambda _: None)
    return plan


def publish(exchange, key="", **properties):
    return call("basic_publish", exchange, key, b"", pika.BasicProperties(**properties))


def declare(name, dead_letters_to=None, key=None):
    arguments = {"x-dead-letter-exchange": dead_letters_to, "x-dead-letter-routing-key": key}
    given = {argument: value for argument, value in arguments.items() if value is not None}
    return call("queue_declare", name, durable=True, arguments=given)


_SERVER_NAMED = call("queue_declare", "", exclusive=True)
#: In order: a user, the reply code, and its calls on one channel in the virtual host `shop`.
ANSWERS = [
    ("all", 200, call("exchange_declare", "events", "topic"), declare("mail")),
    ("all", 200, call("exchange_declare", "eu.orders.new"), declare("retry", "")),
    ("all", 406, publish("", "mail", user_id="orders")),
    ("shovel", 200, publish("", "mail", user_id="orders")),
    ("locked", 403),
    ("orders", 403, declare("orders", "", "orders")),
    ("orders", 403, declare("orders", "events")),
    ("orders", 403, declare("orders.unread", "eu.orders.new")),
    ("orders", 200, declare("orders", "eu.orders.new"), call("queue_bind", "orders", "events")),
    ("orders", 200, call("basic_get", "orders"), call("queue_purge", "orders")),
    ("orders", 200, publish("eu.orders.new")),
    ("orders", 200, declare("orders.old"), call("queue_delete", "orders.old")),
    ("orders", 403, publish("", "orders")),
    ("orders", 403, publish("events")),
    ("orders", 403, declare("my.orders")),
    ("orders", 403, call("queue_delete", "mail")),
    ("orders", 403, call("queue_purge", "mail")),
    ("orders", 403, call("exchange_delete", "events")),
    ("orders", 403, call("queue_bind", "mail", "events")),
    ("orders", 403, call("queue_bind", "orders", "amq.topic")),
    ("orders", 403, call("exchange_declare", "orders", arguments={"alternate-exchange": "events"})),
    ("orders", 200, _SERVER_NAMED),
    ("orders", 403, _SERVER_NAMED, call("basic_get", "")),
    ("orders", 200, call("queue_declare", "orders", passive=True)),
    ("caller", 200, call("queue_declare", "mail", passive=True)),
    ("caller", 200, call("exchange_declare", "events", passive=True)),
    (
        "caller",
        200,
        call("basic_consume", REPLY_TO, print, auto_ack=True),
        publish("", "mail", reply_to=REPLY_TO),
    ),
    ("caller", 403, _SERVER_NAMED),
    ("caller", 403, declare("mail")),
    ("caller", 403, call("basic_get", "mail")),
    ("plain", 200, publish("events")),
    ("plain", 403, publish("amq.topic")),
    ("plain", 403, publish("", "mail")),
    ("keyed", 200, publish("events", "shop.keyed.a"), publish("amq.topic", "a")),
    ("keyed", 200, publish("amq.direct", "a")),
    ("keyed", 403, publish("events", "shop.keyed.a"), publish("events", "shop.all.a")),
    ("keyed", 403, publish("events", "shop.keyed.a", headers={"CC": ["shop.all.a"]})),
    ("keyed", 200, call("queue_bind", "mail", "events", "public.#")),
    ("keyed", 403, call("queue_bind", "mail", "events", "#")),
    ("keyed", 403, call("queue_unbind", "mail", "events", "#")),
    ("keyed", 403, call("exchange_bind", "amq.fanout", "events", "#")),
]


@contextmanager
def channel_of(address, name, vhost="shop", password=PASSWORD):
    url = f"amqp://{name}:{quote(password)}@{address}/{quote(vhost, safe='')}"
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def answer(address, name, *calls, **login):
    """The reply code of the first refusal, or 200."""
    try:
        with channel_of(address, name, **login) as channel:
            for each in calls:
                each(channel)
    except ChannelClosedByBroker as error:
        return error.reply_code
    except AMQPConnectionError as error:
        return int(re.search(r"\((\d{3})\)", repr(error))[1])
    return 200


def wrong_answers(address):
    found = ((name, code, answer(address, name, *calls), calls) for name, code, *calls in ANSWERS)
    return [each for each in found if each[1] != each[2]]
