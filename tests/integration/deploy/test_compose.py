"""Rules for the compose files, and their console. `make cluster-test` runs the containers."""

import re
import subprocess
import sys

import pytest
import yaml

from tests.integration.cli.conftest import clean_environ
from tests.support.nodes import ROOT, free_port
from tests.support.quorum import PATIENCE_S, wait_for
from tools.cluster_test import COMPOSE, UP

both_files = pytest.mark.parametrize("name", ["docker-compose.yml", "docker-compose.secure.yml"])


def services(name):
    """With the default of each variable."""
    text = re.sub(r"\$\{\w+:?-(.*?)\}", r"\1", (ROOT / "cluster" / name).read_text())
    return yaml.safe_load(text)["services"]


@pytest.mark.parametrize("page", ["README.md", "docs/operating/docker-compose.md"])
def test_cluster_test_runs_the_documented_command(page):
    assert " ".join([*COMPOSE, *UP]) in (ROOT / page).read_text()


@both_files
def test_one_service_builds_the_image_and_no_other_pulls_it(name):
    found = services(name).values()
    (builder,) = [each for each in found if "build" in each]
    others = {(each["image"], each["pull_policy"]) for each in found if each is not builder}
    assert others == {(builder["image"], "never")}
    assert builder["pull_policy"] == "if_not_present"


@both_files
def test_a_service_is_either_restarted_or_its_exit_is_awaited(name):
    found = services(name)
    awaited = {
        other
        for each in found.values()
        for other, how in each.get("depends_on", {}).items()
        if how["condition"] == "service_completed_successfully"
    }
    assert awaited == found.keys() & {"init", "keys"}
    for service, each in found.items():
        assert each["restart"] == ("no" if service in awaited else "unless-stopped"), service


@both_files
def test_existing_clusters_find_their_volumes(name):
    file = yaml.safe_load((ROOT / "cluster" / name).read_text())
    assert file.get("name") == ("logd-secure" if "secure" in name else None)
    for node in ("node1", "node2", "node3"):
        assert f"{node}:/var/lib/logd" in file["services"][node]["volumes"]
        assert file["volumes"][node] is None


@both_files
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
