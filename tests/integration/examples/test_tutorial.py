"""The README, the tutorial and some guides run as written, and print what they show."""

from __future__ import annotations

import re

import pytest
from logd_client import Consumer

from logd.testing import serve
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.nodes import ROOT, free_ports
from tests.support.reader import Reader, shows


@pytest.mark.timeout(300)
def test_the_tutorial(tmp_path):
    port = free_ports(9)
    page = (ROOT / "docs/tutorial.md").read_text()
    # The tests of the wheels cover the install.
    page = page.partition('pip install "$LOGD" pytest\n```')[2]
    page = page.replace("logd serve --dev\n", f"logd serve --dev --port {port} --console-port 0\n")
    page = page.replace("logd dev up\n", f"logd dev up --base-port {port} --console-port 0\n")
    page = page.replace("-b localhost:7171", f"-b 127.0.0.1:{port}")
    one_node, three_nodes = page.split("Stop the worker and the node with Ctrl-C.")
    environ = clean_environ(tmp_path) | {
        "XDG_STATE_HOME": str(tmp_path),
        "LOGD_BOOTSTRAP": f"127.0.0.1:{port}",
        "LOGD__LISTENERS__ADMIN": "127.0.0.1:0",
        "LOGD__LISTENERS__KAFKA": "127.0.0.1:0",
        "LOGD__LISTENERS__AMQP": "127.0.0.1:0",
    }
    (folder := tmp_path / "shop").mkdir()
    with Reader(folder, environ) as reader:
        reader.follow(one_node)
        reader.press_ctrl_c()
        try:
            reader.follow(three_nodes)
        finally:
            Shell(environ).process("dev", "down", "--delete", "-y")


@pytest.mark.timeout(300)
def test_the_readme(tmp_path):
    port = free_ports(2)
    kafka = port + 1
    page = (ROOT / "README.md").read_text()
    assert "\ndocker compose -f cluster/docker-compose.yml up --build --wait\n" in page
    for target in re.findall(r"(?m)^make (\S+)", page):
        assert f"\n{target}:" in (ROOT / "Makefile").read_text()
    # The tests of the wheels cover the install, and `make cluster-test` the containers.
    page = re.sub(r"(?m)^(make|python3 -m venv|\.|pip install|docker compose) .*\n", "", page)
    page = re.sub(r"(?m)^logd serve --dev", rf"\g<0> --port {port} --console-port 0", page)
    page = re.sub(r"(?m)^logd bench \w+", r"\g<0> --records 1000 --no-bare", page)
    page = re.sub(r"localhost:1?7171", f"127.0.0.1:{port}", page).replace(":9092", f":{kafka}")
    environ = clean_environ(tmp_path) | {
        "LOGD_BOOTSTRAP": f"127.0.0.1:{port}",
        "LOGD__LISTENERS__KAFKA": f"127.0.0.1:{kafka}",
        **{f"LOGD__LISTENERS__{name}": "" for name in ("ADMIN", "AMQP", "SCHEMA_REGISTRY")},
    }
    outputs = {
        "# logd": "",
        "Three nodes with Docker Compose": "… in service …",
        "The Python client": "partition …, offset 0 … b'hello' …",
        "Replay from the command line": "assam oolong sencha assam oolong TOPIC … 2 oolong",
        "Throughput benchmarks": "… produce … records_per_second … consume … records_per_second …",
        "Background jobs": "sent to ann@example.com …",
        "Kafka's and RabbitMQ's clients": "hello from a Kafka client",
    }
    with Reader(tmp_path, environ) as reader:
        for section in page.split("\n## "):
            if "```" in section:
                reader.follow(section)
                assert shows(outputs.pop(section.partition("\n")[0]), reader.printed), section
    assert not outputs


@pytest.mark.timeout(300)
def test_the_guide_to_replay(tmp_path):
    page = (ROOT / "docs/streams/replay.md").read_text()
    with serve() as node:
        with Reader(tmp_path, clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": node.grpc}) as reader:
            reader.follow(page)
            # The letter that the page has sent back fails again.
            reader.follow("```sh\npython cafe.py\n```")
        options = {"bootstrap_servers": node.grpc, "auto_offset_reset": "earliest"}
        with Consumer("drinks.dead", **options) as consumer:
            first, second = (letter.headers for letter in consumer.read_to_end())
    assert [name for name, _ in second] == [name for name, _ in first]
    assert [dict(each)["logd-dlq-offset"] for each in (first, second)] == [b"3", b"4"]


def test_the_guide_to_admin(tmp_path):
    page = (ROOT / "docs/streams/admin.md").read_text()
    with serve() as node, Reader(tmp_path, clean_environ(tmp_path)) as reader:
        reader.follow(page.replace("localhost:7171", node.grpc))


def test_the_home_page_shows_the_readmes_tested_commands_and_program():
    readme = re.sub(r" +# .*", "", (ROOT / "README.md").read_text())
    install, program = re.findall(r"(?s)```\w+\n.*?```", (ROOT / "docs/index.md").read_text())
    assert install in readme
    assert program in readme


@pytest.mark.timeout(300)
def test_the_guide_to_benchmarks(tmp_path):
    page = (ROOT / "docs/operating/performance.md").read_text()
    with Reader(tmp_path, clean_environ(tmp_path)) as reader:
        reader.follow(re.sub(r"(?m)^logd bench \w+", r"\g<0> --records 1000 --no-bare", page))
    rates = "… produce … records_per_second … consume … records_per_second …"
    assert shows(rates, reader.printed)


@pytest.mark.timeout(300)
def test_the_first_example_of_securing(tmp_path):
    page = (ROOT / "docs/operating/securing.md").read_text()
    example = re.search(r"(?s)```.*?```", page)[0]
    # The tests of the wheels cover the install.
    example = re.sub(r"(?m)^(python3 -m venv|pip install) .*\n", "", example)
    example = example.replace("dev up", f"dev up --base-port {free_ports(9)} --console-port 0")
    environ = clean_environ(tmp_path) | {"XDG_STATE_HOME": str(tmp_path)}
    with Reader(tmp_path, environ) as reader:
        try:
            reader.follow(example)
            reader.follow("```sh\nlogd whoami\n```")
        finally:
            Shell(environ).process("dev", "down", "--delete", "-y")
    assert "admin" in reader.printed


def test_other_output_than_the_shown_is_seen():
    assert shows("ID  STATE\n1 passed in …\n", "ID STATE\r\n1 passed in 0.3s\r\n")
    assert not shows("1 passed in …", "1 failed in 0.3s")
    assert not shows("tea", "tea\ntea")
