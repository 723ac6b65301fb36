"""The console's service in the compose files. `make cluster-test` runs it in a container."""

import re
import subprocess
import sys

import pytest
import yaml

from tests.integration.cli.conftest import clean_environ
from tests.support.nodes import ROOT, free_port
from tests.support.quorum import PATIENCE_S, wait_for


def services(name):
    """With the default of each variable."""
    text = re.sub(r"\$\{\w+:?-(.*?)\}", r"\1", (ROOT / "cluster" / name).read_text())
    return yaml.safe_load(text)["services"]


@pytest.mark.parametrize("name", ["docker-compose.yml", "docker-compose.secure.yml"])
def test_every_port_is_published_on_loopback(name):
    found = services(name)
    assert found["console"]["ports"] == ["127.0.0.1:17188:7188"]
    hosts = {port.split(":")[0] for each in found.values() for port in each.get("ports", ())}
    assert hosts == {"127.0.0.1"}


def test_the_secured_console_has_tls_and_no_login_of_its_own():
    console = services("docker-compose.secure.yml")["console"]
    flags = {word.partition("=")[0] for word in console["command"]}
    assert {"--tls-cert", "--tls-key"} <= flags and "--insecure" not in flags
    assert set(console["environment"]) == {"LOGD_BOOTSTRAP", "LOGD_SSL_CAFILE"}
    assert console["volumes"] == ["console-keys:/etc/logd:ro"]


def test_the_open_console_is_healthy_only_while_it_runs(tmp_path):
    service, port = services("docker-compose.yml")["console"], str(free_port())

    def local(words):
        return [word.replace("7188", port).replace("0.0.0.0", "127.0.0.1") for word in words]

    def is_healthy():
        assert service["healthcheck"]["test"][:2] == ["CMD", "python3"]
        return subprocess.call([sys.executable, *local(service["healthcheck"]["test"][2:])]) == 0

    nodes = re.sub(
        r"node\d:7171", f"127.0.0.1:{free_port()}", service["environment"]["LOGD_BOOTSTRAP"]
    )
    environ = clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": nodes}
    command = [sys.executable, "-m", "logd", *local(service["command"])]
    with subprocess.Popen(command, env=environ, stdout=subprocess.PIPE) as console:
        try:
            assert port in console.stdout.readline().decode()
            wait_for("the console is healthy", is_healthy)
            console.terminate()
            assert console.wait(PATIENCE_S) == 0
        finally:
            console.kill()
    assert not is_healthy()
