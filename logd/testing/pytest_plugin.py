"""Fixtures for the tests of applications. pytest loads this module wherever logd is installed, so
the lazy names of `logd.testing` are used only inside functions."""

from __future__ import annotations

import os
import re
from collections.abc import Generator, Iterator, Mapping
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, Final

import pytest

from logd import testing

if TYPE_CHECKING:
    from logd.testing.served import ServedNode, Settings

_PACKAGES: Final = ("logd", "logd_client", "logd_proto", "logd_wire")


def pytest_addoption(pluginmanager: pytest.PytestPluginManager) -> None:
    """Keep pytest from rewriting the assertions of logd. This hook runs before any conftest.py.

    pytest marks all packages of a distribution that has a plugin, and compiling ours takes seconds.
    It has no public way back: with PYTEST_DONT_REWRITE, it still parses and compiles a module.
    """
    importer: Any = getattr(pluginmanager, "rewrite_hook", None)
    # With `--assert=plain` it imports nothing.
    if (find_spec := getattr(importer, "find_spec", None)) is None:
        return

    def find_other_spec(name: str, *arguments: object, **named: object) -> object:
        is_ours = name.partition(".")[0] in _PACKAGES
        return None if is_ours else find_spec(name, *arguments, **named)

    importer.find_spec = find_other_spec


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "logd(settings): settings of this test's logd_own_node")


@pytest.fixture(scope="session")
def logd_settings() -> Settings:
    """Settings of `logd_node` and `logd_own_node`; override this fixture in conftest.py.

    `"schema_registry": True` among them opens the registry, at `.schema_registry`.
    """
    return {}


@pytest.fixture(scope="session")
def logd_node(logd_settings: Settings) -> Iterator[ServedNode]:
    """A real node for all tests of this process, at `.kafka`, `.amqp` and `.grpc`."""
    _require_node_support("logd_node")
    with _serve(logd_settings) as node:
        yield node


@pytest.fixture
def logd_prefix(request: pytest.FixtureRequest) -> str:
    """A prefix for names of topics and groups that no other test has."""
    return f"{re.sub('[^A-Za-z0-9]+', '-', request.node.name)[:60]}-{os.urandom(6).hex()}-"


@pytest.fixture
def logd_own_node(request: pytest.FixtureRequest, logd_settings: Settings) -> Iterator[ServedNode]:
    """An empty node for this test alone; `@pytest.mark.logd({...})` adds settings."""
    _require_node_support("logd_own_node")
    settings = dict(logd_settings)
    for marker in reversed(list(request.node.iter_markers("logd"))):
        settings.update(*marker.args, **marker.kwargs.get("settings", marker.kwargs))
    with _serve(settings) as node:
        yield node


@pytest.fixture
def run_in_memory() -> object:
    """`logd.testing.run`: takes a scenario, and options of the cluster by name."""
    _require_node_support("run_in_memory")
    return testing.run


def _serve(settings: Settings) -> AbstractContextManager[ServedNode]:
    if isinstance(settings, Mapping) and "schema_registry" in settings:
        of_node = dict(settings)
        wanted = bool(of_node.pop("schema_registry"))
        return testing.serve(of_node, schema_registry=wanted)
    return testing.serve(settings)


def _require_node_support(fixture: str) -> None:
    # A pytest run that uses no node must not pay for the import.
    from logd.platform import node_support

    if not node_support.RUNS_NODES:
        pytest.fail(node_support.no_node(f"the fixture {fixture}").text, pytrace=False)


# The older form of wrapper, because the plugin loads into whichever pytest is installed.
@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    """Show the node's log with a failed test."""
    report = (yield).get_result()
    if not report.failed or report.when != "call":
        return
    for name, node in getattr(item, "funcargs", {}).items():
        # A project may have a fixture of its own by such a name.
        if name in {"logd_node", "logd_own_node"} and isinstance(node, testing.ServedNode):
            report.sections.append((f"log of {name}", node.log()))
