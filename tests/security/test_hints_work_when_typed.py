"""A shell runs the command that a refusal suggests, and the call then succeeds."""

from __future__ import annotations

import re
import shlex
import subprocess
from itertools import count

import pika
import pytest
from logd_client import Acl, Admin
from pika.exceptions import ChannelClosedByBroker

from logd.testing import serve
from tests.integration.cli.conftest import Shell, clean_environ

PASSWORD = "a-test-password"
_numbers = count()


class Cluster:
    def __init__(self, node, admin, folder):
        self.node, self.admin, self._folder = node, admin, folder

    def user(self, stem="ann"):
        self.admin.create_user(name := f"{stem}{next(_numbers)}", password=PASSWORD)
        return name

    def shell(self, user="admin"):
        login = {"LOGD_SASL_USERNAME": user, "LOGD_SASL_PASSWORD": PASSWORD}
        return Shell(clean_environ(self._folder) | login | {"LOGD_BOOTSTRAP": self.node.grpc})

    def type(self, line):
        script = f"""logd() {{ printf '%s\\0' "$@"; }}; {line}"""
        words = subprocess.check_output(["sh", "-c", script], text=True, cwd=self._folder)
        self.shell().out(*words.split("\0")[:-1])

    def refusal(self, user, vhost, call):
        host, port = self.node.amqp.split(":")
        where = pika.ConnectionParameters(host, port, vhost, pika.PlainCredentials(user, PASSWORD))
        with pika.BlockingConnection(where) as connection:
            try:
                channel = connection.channel()
                channel.confirm_delivery()
                call(channel)
            except ChannelClosedByBroker as error:
                return error.reply_text
        return None

    def follow(self, refusal, steps):
        """Each hint brings the call one step further."""
        for _ in range(steps):
            self.type(re.search("`(logd acl .*)`", refusal())[1])
        assert not refusal()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("hints")
    (folder / "password").write_text(PASSWORD)
    login = {"sasl_plain_username": "admin", "sasl_plain_password": PASSWORD}
    with (
        serve({"security.admin_password_file": str(folder / "password")}) as node,
        Admin(node.grpc, **login) as admin,
    ):
        yield Cluster(node, admin, folder)


def use(name):
    def call(channel):
        queue = channel.queue_declare(name).method.queue
        channel.basic_publish("", queue, b"")
        channel.basic_get(queue)

    return call


@pytest.mark.parametrize(
    ("user", "vhost", "name", "steps"),
    [
        ("ann", "/", "", 1),
        ("ann", "it's */", "", 1),
        ("-a b", "/", "-q", 3),
        ("ann", "/", "it's  $(x) `y` é", 3),
        ("ann", "shop", "a*b*", 3),
        ("ann", "/", "n" * 120, 3),
    ],
)
def test_hints_on_the_amqp_port(cluster, user, vhost, name, steps):
    user = cluster.user(user)
    cluster.follow(lambda: cluster.refusal(user, vhost, use(name)), steps)
    assert cluster.refusal(user, vhost, use("another"))


def test_a_reply_to_a_server_named_queue(cluster):
    user = cluster.user()

    def reply(channel):
        channel.basic_publish("", f"amq.rabbitmq.reply-to.amq.gen-{next(_numbers)}", b"")

    cluster.follow(lambda: cluster.refusal(user, "/", reply), 1)
    assert cluster.refusal(user, "/", use(""))


@pytest.mark.parametrize("line", ["consume {} -e", "produce {}", "queue stats {}"])
def test_hints_of_commands_and_of_rules_that_deny(cluster, line):
    user, name = cluster.user(), "a  *b:c"
    assert not cluster.refusal("admin", "/", lambda ch: ch.queue_declare(name, durable=True))
    cluster.admin.create_acls([Acl(f"User:{user}", "ALL", "TOPIC", "a ", "PREFIXED", "DENY")])

    def refusal():
        words = shlex.split(line.format(shlex.quote(name)))
        done = cluster.shell(user).run(*words, stdin=b"x\n")
        return done.returncode and done.stderr.decode()

    cluster.follow(refusal, 2)


def test_the_commands_of_the_list_of_denials(cluster):
    user = cluster.user()
    cluster.type(f"logd acl deny {user} --operation CREATE --topic 'no*'")
    calls = [lambda ch, name=name: ch.queue_declare(name) for name in ("", "-x*", "no", "é" * 127)]
    assert "`logd security denied`" in cluster.refusal(user, "/", calls[-1])
    for _ in range(2):
        assert [call for call in calls if cluster.refusal(user, "/", call)]
        told = cluster.shell().run("security", "denied").stderr.decode()
        for line in re.findall(rf"to allow it: (.*\b{user}\b.*)", told):
            cluster.type(line)
    assert not [call for call in calls if cluster.refusal(user, "/", call)]


def test_a_caller_cannot_make_the_hint_allow_everything(cluster):
    assert "no rule can name it alone" in cluster.refusal(cluster.user(), "/", use("*"))


def test_one_flag_gives_a_whole_host(cluster):
    user = cluster.user()
    cluster.type(f"logd acl allow {user} --vhost a/b")
    refused = [each for each in ("a/b", "a", "/") if cluster.refusal(user, each, use("b/q"))]
    assert refused == ["a", "/"]
    cluster.type(f"logd acl check {user} READ topic q --vhost a/b")
    cluster.type(f"logd acl deny {user} --vhost a/b --consumer 'b*'")
    assert "a rule denies it" in cluster.refusal(user, "a/b", use("b/q"))
    cluster.type(f"logd acl remove {user} --vhost a/b")
    cluster.type(f"logd acl allow {user} --vhost /")
    assert [each for each in ("a/b", "/") if cluster.refusal(user, each, use("q"))] == ["a/b"]
    for wrong in ("deny ann --vhost /", "allow ann --vhost a --group g", "allow ann --vhost ''"):
        assert cluster.shell().run("acl", *shlex.split(wrong)).returncode in {1, 2}


def test_a_balance_is_refused_while_it_would_miss_the_internal_topics(cluster):
    user = cluster.user()
    rules = [("ALTER", "CLUSTER"), ("DESCRIBE", "TOPIC", "*")]
    cluster.admin.create_acls([Acl(f"User:{user}", *rule) for rule in rules])

    def refusal():
        done = cluster.shell(user).run("cluster", "balance")
        return done.stderr.decode() if done.returncode else ""

    cluster.follow(refusal, 1)
