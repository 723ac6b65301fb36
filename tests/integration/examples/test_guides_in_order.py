"""The README, the tutorial and the guides run as written, in the manual's order, on one node.

Each page meets the topics, groups, queues and files that the pages before it have left. They share
one home too, in which `logd dev up` remembers its cluster.
"""

import contextlib
import importlib
import json
import re
import shlex
import sqlite3
import subprocess
import sys

import pytest
from logd_client import Admin, App, Consumer
from logd_client._engine.jobs import worker

from tests.compat.kafka_clients.test_pages import blocks
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.nodes import ROOT, free_ports
from tests.support.quorum import PATIENCE_S
from tests.support.reader import Reader, shows

NAVIGATION = re.findall(r"\S+\.md", (ROOT / "mkdocs.yml").read_text().partition("\nnav:")[2])
THREE_NODES = "Stop the worker and the node with Ctrl-C."


def output(reader, command):
    return Shell(reader.environ).out(*command.split()).decode()


def records(topic):
    with Consumer(topic, auto_offset_reset="earliest") as consumer:
        return list(consumer.read_to_end())


def before(heading, page):
    return page[: page.index(f"\n## {heading}")]


def run_until_sigterm(reader, program):
    """Send SIGTERM after the program's first line, and return all its lines."""
    command = [sys.executable, "-u", reader.folder / program]
    with subprocess.Popen(command, env=reader.environ, stdout=subprocess.PIPE, text=True) as child:
        try:
            first = child.stdout.readline()
            child.terminate()
            assert child.wait(PATIENCE_S) == 0
            return (first + child.stdout.read()).splitlines()
        finally:
            child.kill()


def as_one_program(reader, page):
    """Follow a page whose Python blocks share their names. Return each command's output."""
    names, outputs = {}, []
    try:
        for language, code in blocks(page):
            if language == "python":
                exec(code, names)
                for test in re.findall(r"def (test_\w+)", code):
                    names[test]()
            elif code.startswith("logd worker"):
                reader.follow(f"```sh\n{code}```")
            elif language == "sh":
                for line in code.splitlines():
                    words = shlex.split(line, comments=True)
                    stdin = words[1].encode() if words[0] == "echo" else b""
                    arguments = words[words.index("logd") + 1 :]
                    outputs.append(Shell(reader.environ).out(*arguments, stdin=stdin))
    finally:
        for value in names.values():
            if isinstance(value, App):
                value.close()
    return outputs


def jobs_of(queue):
    """Follows a page that begins with `jobs.py`, and whose worker finishes jobs of `queue`."""

    def follow(reader, page):
        module, _, rest = page.partition("```python\n")[2].partition("```")
        (reader.folder / "jobs.py").write_text(module)
        with contextlib.ExitStack() as stack:
            jobs = importlib.import_module("jobs")
            stack.callback(sys.modules.pop, "jobs")
            stack.enter_context(jobs.app)
            earlier = getattr(jobs, queue).counts().done
            as_one_program(reader, rest)
        assert json.loads(output(reader, f"queue describe {queue} -F json"))["done"] > earlier

    return follow


def readme(reader, page):
    compose = "\ndocker compose -f cluster/docker-compose.yml up --build --wait\n"
    assert compose in page
    for target in re.findall(r"(?m)^make (\S+)", page):
        assert f"\n{target}:" in (ROOT / "Makefile").read_text()
    # The tests of the wheels cover the install, and `make cluster-test` the containers.
    # This reader has no Docker, and starts the plain processes in its place.
    plain = re.search(r"```sh(\nlogd dev up .*\n)```\n", page)
    page = page.replace(plain[0], "").replace(compose, plain[1])
    page = page.replace("dev up", "dev up --console-port 0").replace("17171", str(free_ports(9)))
    page = re.sub(r"(?m)^(make|python3 -m venv|\.|pip install) .*\n", "", page)
    page = re.sub(r"(?m)^logd bench \w+", r"\g<0> --records 1000 --no-bare", page)
    outputs = {
        "# logd": "",
        "Three nodes": "… 1 … in service … 2 … in service … 3 … in service …",
        "The Python client": "partition …, offset 0 … b'hello' …",
        "Replay from the command line": "assam oolong sencha assam oolong TOPIC … 2 oolong",
        "Throughput benchmarks": "… produce … records_per_second … consume … records_per_second …",
        "Background jobs": "sent to ann@example.com …",
        "Kafka's and RabbitMQ's clients": "hello from a Kafka client",
    }
    for section in page.split("\n## "):
        if "```" in section:
            reader.follow(section)
            assert shows(outputs.pop(section.partition("\n")[0]), reader.printed), section
    assert not outputs
    # Without --delete, the home keeps this cluster and its ports until the tutorial's last part.
    reader.follow("```sh\nlogd dev down\n```")


def tutorial(reader, page):
    _, with_a_node = page.split("```sh\nlogd serve --dev\n```")
    reader.follow(with_a_node.partition(THREE_NODES)[0])


def tutorial_on_three_nodes(reader):
    port = free_ports(9)
    reader.environ["LOGD_BOOTSTRAP"] = address = f"127.0.0.1:{port}"
    _, page = (ROOT / "docs/tutorial.md").read_text().split(THREE_NODES)
    # This stands for the default port. A cluster that remembers another one refuses it.
    page = page.replace("logd dev up\n", f"logd dev up --base-port {port} --console-port 0\n")
    page = page.replace("--delete\n", "--delete -y\n")
    reader.follow(page.replace("localhost:7171", address))


def producing(reader, page):
    reader.follow(page)
    *measured, last = run_until_sigterm(reader, "sensor.py")
    assert last == "stopped cleanly"
    assert len(records("temperatures")) == len(measured)


def consuming(reader, page):
    reader.follow(page)
    with Admin() as admin:
        for group in ("shipping", "billing"):
            handled, last = run_until_sigterm(reader, f"{group}.py")
            assert "450" in handled and last == "stopped cleanly"
            assert not admin.describe_group(group).members
            assert {each.records for each in admin.group_lag(group)} == {0}


def handlers(reader, page):
    reader.follow(page)
    with Admin() as admin:
        assert {each.records for each in admin.group_lag("warehouse")} == {0}


def replay(reader, page):
    reader.follow(page)
    # The letter that the page has sent back fails again.
    reader.follow("```sh\npython cafe.py\n```")
    first, second = (letter.headers for letter in records("drinks.dead"))
    assert [name for name, _ in second] == [name for name, _ in first]
    assert [dict(each)["logd-dlq-offset"] for each in (first, second)] == [b"3", b"4"]


def transactions(reader, page):
    reader.follow(page)
    assert [record.value for record in records("audited")] == [b"invoice for tea"]


def command_line(reader, page):
    reader.follow(page)
    assert [record.key for record in records("users-copy")] == [b"ann"]


def databases(reader, page):
    program = "".join(code for language, code in blocks(page) if language == "python")
    reader.follow(f"```python\n{program}```")
    assert sorted(record.key for record in records("order-events")) == [b"7", b"9"]


def database_setup(reader, page):
    """Make the database anew from the printed statements, and leave an event for the relay."""
    for file in reader.folder.glob("shop.db*"):
        file.unlink()
    reader.follow(f"```sh\n{blocks(page)[0][1]}```")
    with contextlib.closing(sqlite3.connect(reader.folder / "shop.db")) as connection:
        connection.executescript(reader.printed)
    application = blocks((ROOT / "docs/streams/databases.md").read_text())[0][1]
    reader.follow(f"```python\n{application}```")


def relay(reader, page):
    code = blocks(page)[0][1].replace("logd outbox", f"exec {sys.executable} -m logd outbox")
    service = subprocess.Popen(["bash", "-c", code], cwd=reader.folder, env=reader.environ)
    reader.services.append(service)
    with Consumer("order-events", auto_offset_reset="earliest") as consumer:
        keys = [consumer.getone(timeout=PATIENCE_S).key for _ in range(3)]
    assert sorted(keys) == [b"7", b"7", b"9"]


def workers(reader, page):
    # tests/integration/jobs runs the separate programs of these two sections.
    jobs_of("pages")(reader, re.sub(r"(?s)\n## (Child processes|Hooks)\n.*?(?=\n## )", "", page))


def customers(reader, page):
    assert b"megacorp" in as_one_program(reader, page)[0]


def events(reader, page):
    with pytest.MonkeyPatch.context() as patch:
        # A job that went back unstarted would have more events than the page lists.
        patch.setattr(worker, "UNSTARTED_MS_MAX", 60_000)
        assert all(as_one_program(reader, page))


def retention(reader, page):
    printed = b"".join(as_one_program(reader, page)).splitlines()
    assert printed.count(b"pro") == 2 and b"free" not in printed


def erasing(reader, page):
    quicker = page.replace("baskets -p 3", "baskets -p 3 -c file.delete.delay.ms=100")
    reader.follow(before("Name the keys", quicker))
    assert not output(reader, "consume baskets -e")


def mistakes(reader, page):
    reader.follow(before("Get a topic back", page))
    assert "payments" in output(reader, "topic list")


def policies(reader, page):
    reader.follow(before("Changing one queue", page))
    assert output(reader, "policy list -F name").split() == ["orders"]


def definitions(reader, page):
    reader.follow(page)
    exported = json.loads((reader.folder / "logd.json").read_text())
    assert [queue["name"] for queue in exported["queues"]] == ["refunds"]


#: How each page is followed. Pages that need a framework or more servers have their own tests.
GUIDES = {
    "tutorial.md": tutorial,
    "streams/producing.md": producing,
    "streams/consuming.md": consuming,
    "streams/handlers.md": handlers,
    "streams/replay.md": replay,
    "streams/dataframes.md": Reader.follow,
    "streams/transactions.md": transactions,
    "streams/schemas.md": lambda reader, page: reader.follow(before("Moving in", page)),
    "streams/command-line.md": command_line,
    "streams/admin.md": Reader.follow,
    "streams/databases.md": databases,
    "streams/database-setup.md": database_setup,
    "streams/relay.md": relay,
    "jobs/queues.md": jobs_of("emails"),
    "jobs/workers.md": workers,
    "jobs/schedules.md": jobs_of("reports"),
    "jobs/flows.md": jobs_of("documents"),
    "jobs/deduplication.md": as_one_program,
    "jobs/customers.md": customers,
    "jobs/events.md": events,
    "migrating/celery.md": lambda reader, page: reader.follow(page.split("## Use logd's")[1]),
    "operating/retention.md": retention,
    "operating/erasing.md": erasing,
    "operating/mistakes.md": mistakes,
    "operating/policies.md": policies,
    "operating/definitions.md": definitions,
    "operating/console-jobs.md": as_one_program,
    "operating/queue-kinds.md": as_one_program,
}


@pytest.fixture
def home(tmp_path):
    """The reader's environment. No local cluster outlives the test."""
    environ = clean_environ(tmp_path) | {"XDG_STATE_HOME": str(tmp_path)}
    yield environ
    Shell(environ).process("dev", "down", "--delete", "-y")


@pytest.mark.timeout(900)
def test_the_guides_work_in_order_on_one_node(tmp_path, monkeypatch, home):
    port = free_ports(3)
    grpc, kafka, registry = (f"127.0.0.1:{port + each}" for each in range(3))

    def read(path):
        page = (ROOT / path).read_text().replace("localhost:7171", grpc)
        return page.replace("127.0.0.1:9092", kafka).replace("localhost:8081", registry)

    (folder := tmp_path / "shop").mkdir()
    monkeypatch.syspath_prepend(folder)
    monkeypatch.setenv("LOGD_BOOTSTRAP", grpc)
    environ = home | {"LOGD_BOOTSTRAP": grpc}
    listeners = {"KAFKA": kafka, "SCHEMA_REGISTRY": registry, "ADMIN": "", "AMQP": ""}
    settings = {f"LOGD__LISTENERS__{name}": value for name, value in listeners.items()}
    page = read("README.md")
    (serve,) = re.findall(r"(?m)^logd serve --dev\b", page)
    with Reader(folder, environ | settings) as first_terminal, Reader(folder, environ) as reader:
        first_terminal.follow(f"```sh\n{serve} --port {port} --console-port 0\n```")
        readme(reader, page.replace(f"\n{serve}", "\n"))
        for name in sorted(GUIDES, key=NAVIGATION.index):
            print(f"==== {name}")
            reader.press_ctrl_c()
            GUIDES[name](reader, read(f"docs/{name}"))
    # The tutorial's last part stops the node.
    tutorial_on_three_nodes(reader)
