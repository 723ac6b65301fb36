"""When a node opens the registry's port, and what it says when it cannot answer."""

from __future__ import annotations

import json
import logging
import socket
import subprocess
import sys

import pytest
from logd_wire.errors import ConfigError, ErrorCode, error_for
from logd_wire.installing import install_command

from logd.cli.actions.start_notes import note_schemas
from logd.cli.commands.serve import _load
from logd.http.messages import Request
from logd.http.registry import RegistryEndpoints
from logd.model.node_config import load_node_config
from logd.node.network.reserved_ports import reserved_ports
from logd.observe import RequestMeters
from logd.registry.api import RegistryApi
from logd.schemas import checker
from logd.testing import pytest_plugin, run
from tests.support.logins import node_at
from tests.support.registry_http import Rest
from tests.support.rights import services_of

SETTING = "listeners.schema_registry"


def address(*, dev):
    return _load(None, None, {}, {}, dev=dev)[0].listeners.schema_registry


def test_only_dev_with_the_extra_opens_the_port_by_itself(monkeypatch, caplog):
    assert (address(dev=False), address(dev=True)) == ("", "127.0.0.1:8081")
    monkeypatch.setattr(checker, "missing_libraries", lambda: ["avro"])
    assert address(dev=True) == ""
    with caplog.at_level(logging.INFO):
        note_schemas()
    assert install_command("avro") in caplog.text


async def test_the_setting_without_the_extra_says_what_to_install(monkeypatch, tmp_path):
    monkeypatch.setattr(checker, "missing_libraries", lambda: ["avro"])
    with pytest.raises(ConfigError, match=r"needs avro.*install .*avro"):
        async with node_at(tmp_path, {SETTING: "127.0.0.1:0"}):
            pass


def test_a_taken_port_is_left_by_a_default_and_refused_to_a_setting():
    with socket.create_server(("127.0.0.1", 0)) as other:
        taken = {SETTING: f"127.0.0.1:{other.getsockname()[1]}"}
        grpc = {"listeners.grpc": "127.0.0.1:0"}
        with reserved_ports(load_node_config(flags=grpc, defaults=taken)[0]) as reserved:
            assert reserved.taken == {"schema_registry": taken[SETTING]}
            assert reserved.config.listeners.schema_registry != taken[SETTING]
        config = load_node_config(flags=grpc | taken)[0]
        with pytest.raises(ConfigError, match=SETTING), reserved_ports(config):
            pass


def test_a_node_without_the_listener_imports_none_of_it(tmp_path):
    program = """
import asyncio, sys
from logd.app import running_node
from logd.model.node_config import load_node_config

async def main():
    flags = {"node.data_dir": sys.argv[1], "listeners.grpc": "127.0.0.1:0", "listeners.admin": ""}
    async with running_node(*load_node_config(flags=flags)):
        print(*sys.modules)

asyncio.run(main())
"""
    modules = subprocess.check_output([sys.executable, "-c", program, tmp_path], text=True).split()
    assert "logd.http.server" in modules
    unwanted = ("logd.registry", "logd.http.registry", "logd.schemas", "avro", "jsonschema")
    assert [name for name in modules if name.startswith(unwanted)] == []


def test_the_fixtures_open_the_port_on_request():
    with pytest_plugin._serve({"schema_registry": True}) as node:
        assert Rest(node.schema_registry)("GET /subjects") == []


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        (ErrorCode.STORAGE_FAILED, 50001),
        (ErrorCode.REQUEST_TIMED_OUT, 50002),
        (ErrorCode.OUTCOME_UNKNOWN, 50003),
        (ErrorCode.NOT_CONTROLLER, 50004),
    ],
)
def test_trouble_of_the_cluster_has_confluents_codes(monkeypatch, code, expected):
    async def fail(*_):
        raise error_for(code, "trouble")

    async def scenario(cluster):
        config = cluster.process.node.config
        endpoints = RegistryEndpoints(services_of(cluster), cluster.clock, RequestMeters(), config)
        return await endpoints(Request("GET", "/subjects", "", "localhost"))

    monkeypatch.setattr(RegistryApi, "answer", fail)
    response = run(scenario)
    assert (response.status, json.loads(response.body)["error_code"]) == (500, expected)
