"""`logd dev up --secure`, and where a password must never appear."""

from __future__ import annotations

import base64
import contextlib
import json
import shlex
import ssl
import tempfile
import traceback
import urllib.request
from pathlib import Path

import pika
import pytest
from logd_client import Admin, LogdError

from logd.cli.input.passwords import random_password
from logd.cli.local import layout
from tests.compat.kafka_clients.programs import running
from tests.compat.kafka_clients.scenario import record
from tests.integration.cli.conftest import Shell, clean_environ
from tests.integration.node.test_amqp_listener import connect
from tests.support.needs import need_linux
from tests.support.nodes import free_ports
from tests.support.quorum import wait_for


class Dev:
    """A home directory with a local cluster. `said` collects the output of all commands."""

    def __init__(self, home):
        self.home, self.said = home, b""
        self.shell = Shell(clean_environ(home) | {"XDG_STATE_HOME": str(home)})

    def do(self, line, stdin="", code=0):
        words = shlex.split(line)
        if words[0] in ("dev", "-vv"):
            done = self.shell.process(*words)
        else:
            done = self.shell.run(*words, stdin=stdin.encode())
        assert done.returncode == code, done.stderr.decode()
        self.said += done.stdout + done.stderr
        return (done.stderr if code else done.stdout).decode()

    def up(self, count):
        self.do(f"dev up --secure --nodes {count} --base-port {free_ports(3 * count)}")
        return layout.load(layout.state_folder(self.shell.environ))

    def profiles(self):
        listed = json.loads(self.do("profile list -F json"))
        return {each["name"]: each["current"] for each in listed}


@pytest.fixture
def dev():
    # pytest's folders can be too long for a socket file.
    with tempfile.TemporaryDirectory(suffix=" ü🔑") as home:
        made = Dev(Path(home))
        yield made
        made.shell.run("dev", "down", "--delete", "-y")


def test_every_dev_command_works_and_the_profile_follows(dev):
    dev.do("profile set other bootstrap=127.0.0.1:1")
    cluster = dev.up(3)
    assert "User:admin" in dev.do("whoami")
    assert dev.do("security status -F name") == "enforced\n"
    assert cluster.password_file.stat().st_mode & 0o777 == 0o600
    dev.do("produce greetings", "hello\n")
    dev.do("profile set dev sasl.password=-", dev.do("user passwd admin"))
    dev.do("dev kill 2")
    dev.do("dev start 2")
    dev.do("dev down")
    assert dev.profiles() == {"dev": False, "other": False}
    dev.do("dev up")
    assert dev.do("consume greetings -e") == "hello\n"
    dev.do("dev down --delete -y")
    assert dev.profiles() == {"other": False}


def test_a_foreign_profile_and_an_open_cluster_are_left_alone(dev):
    base = free_ports(9)
    dev.do("profile set dev bootstrap=127.0.0.1:1")
    assert "profile dev exists already" in dev.do(f"dev up --secure --base-port {base}", code=2)
    layout.save(layout.LocalCluster(layout.state_folder(dev.shell.environ), base, 3))
    assert "was made without it" in dev.do("dev up --secure", code=2)
    dev.do("dev down --delete -y")
    assert dev.profiles() == {"dev": False}


def command_lines():
    need_linux("/proc, which shows command lines")
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            yield str(path), path.read_bytes()


def spellings(password):
    """As it is, in hex, and at each alignment within base64."""
    raw = password.encode()
    return [raw, raw.hex().encode(), *(base64.b64encode(raw[n : n + 18]) for n in range(3))]


def log_in_everywhere(dev, cluster, right, wrong):
    """Use both passwords of ann on gRPC, AMQP and Kafka; returns what could show them."""
    node, places = cluster.node(1), {}
    login = {"ssl_cafile": str(cluster.ca), "sasl_plain_username": "ann"}
    for name, password in (("no right", right), ("no login", wrong)):
        with Admin(node.address, **login, sasl_plain_password=password) as admin:
            with pytest.raises(LogdError, match="ann") as caught:
                admin.delete_topic("orders")
            shown = traceback.format_exception(caught.value), vars(caught.value), vars(admin)
            places[name] = repr(shown).encode()
    tls = ssl.create_default_context(cafile=cluster.ca)
    connect(f"ann:{right}@{node.amqp_address}", tls).close()
    with pytest.raises(pika.exceptions.AMQPConnectionError, match="403"):
        connect(f"ann:{wrong}@{node.amqp_address}", tls)
    kafka = {"CLIENT_CA": str(cluster.ca), "CLIENT_MECHANISM": "PLAIN", "CLIENT_USER": "ann"}
    with running("confluent-classic", node.kafka_address, **kafka, CLIENT_PASSWORD=right) as client:
        client.expect(f"produce orders none plain {record(0, 0)}", 0)
    log = dev.home / "client.log"
    with (
        log.open("w") as file,
        running("confluent-classic", node.kafka_address, file, **kafka, CLIENT_PASSWORD=wrong),
    ):
        wait_for("the login is refused", lambda: "wrong user name" in log.read_text())
        return places | dict(command_lines())


def test_a_password_is_only_in_its_file_and_the_profile(dev):
    # Too long for a socket file, so that `dev up` has to log in as well.
    dev.shell.environ["XDG_STATE_HOME"] += "/" + "x" * 100
    cluster = dev.up(1)
    node = cluster.node(1)
    old, right, wrong = (random_password() for _ in range(3))
    dev.do("user add ann --password-file -", old)
    dev.do("user passwd ann --keep-old 1d --password-file -", right)
    dev.do("acl allow ann --producer orders")
    dev.do("-vv topic create orders -p 1")
    places = log_in_everywhere(dev, cluster, right, wrong)
    for line in ("raft log", "user show ann", "security denied"):
        assert "ann" in dev.do(line) and "ann" in dev.do(f"{line} -F json")
    for line in ("profile show", "profile show dev", "profile list", "security status", "whoami"):
        dev.do(f"{line} -F json")
    assert "admin_password_file" in dev.do(f"serve --config '{node.config}' --print-config")
    with urllib.request.urlopen(f"http://{node.admin_address}/metrics") as metrics:
        places["metrics"] = metrics.read()
    dev.do("dev down")
    places["output of commands"] = dev.said
    places |= {str(path): path.read_bytes() for path in dev.home.rglob("*") if path.is_file()}

    def holding(password):
        forms = spellings(password)
        return {name for name, data in places.items() if any(form in data for form in forms)}

    assert holding(old) == holding(right) == holding(wrong) == set()
    allowed = {str(cluster.password_file), str(dev.home / "logd/config.toml")}
    assert holding(cluster.password_file.read_text().strip()) == allowed
