"""Marks the slow tests in pytest, and records what each test costs."""

from __future__ import annotations

import json
import time
from collections import defaultdict
from collections.abc import Generator
from pathlib import Path
from typing import Any, Final

import pytest

from tools.tiers.choice import Cost
from tools.tiers.lists import Tiers

#: A test of `make test` that takes this long is named at the end, unless it is essential.
_COSTLY_SECONDS: Final = 3.0
_FILES_SHOWN: Final = 20
_LEFT_OUT: Final = "slow tests left out"


def add_options(parser: pytest.Parser) -> None:
    parser.addoption("--costs", type=Path, metavar="FILE", help="write each test's cost to FILE")


class Marking:
    """The plugin that marks tests as `slow` or `essential`, and says what a run has left out."""

    def __init__(self) -> None:
        self._tiers = Tiers.read()
        self._left_out = 0
        self._costly: list[pytest.TestReport] = []

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        if self._tiers.is_essential(item.nodeid):
            item.add_marker("essential")
        elif self._tiers.is_slow(item.nodeid):
            item.add_marker("slow")

    def pytest_deselected(self, items: list[pytest.Item]) -> None:
        for item in items:
            if item.get_closest_marker("slow") and not item.get_closest_marker("proof"):
                self._left_out += 1

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        # Under xdist only the workers collect, and each of them collects everything.
        getattr(session.config, "workeroutput", {})[_LEFT_OUT] = self._left_out

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        self._left_out = getattr(node, "workeroutput", {}).get(_LEFT_OUT, self._left_out)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        is_unlisted = {"slow", "essential"}.isdisjoint(report.keywords)
        if is_unlisted and report.when == "call" and report.duration > _COSTLY_SECONDS:
            self._costly.append(report)

    def pytest_terminal_summary(
        self, terminalreporter: pytest.TerminalReporter, config: pytest.Config
    ) -> None:
        if not (self._left_out and config.getoption("costs")):
            return
        terminalreporter.section("tiers")
        for report in self._costly:
            terminalreporter.write_line(f"{report.duration:.0f} s  {report.nodeid}")
        if self._costly:
            terminalreporter.write_line("These tests are costly; `make tiers` moves them.")
        terminalreporter.write_line(f"`make test-slow` has {self._left_out} more tests.")


class Recording:
    """The plugin that appends each test's `Cost` to a file, as a line of JSON."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._set_up: dict[str, float] = {}
        #: The name under which the costs know each shared fixture that is set up.
        self._shared: dict[str, str] = {}

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(
        self, fixturedef: pytest.FixtureDef[Any], request: pytest.FixtureRequest
    ) -> Generator[None, object, object]:
        started = time.monotonic()
        try:
            return (yield)
        finally:
            if fixturedef.scope == "function":
                self._shared.pop(fixturedef.argname, None)
            else:
                self._shared[fixturedef.argname] = f"{request.node.nodeid}::{fixturedef.argname}"
                self._set_up[fixturedef.argname] = time.monotonic() - started

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        self._set_up.clear()
        started = time.monotonic()
        try:
            return (yield)
        finally:
            used = self._shared.keys() & {*getattr(item, "fixturenames", ()), *self._set_up}
            shared = {self._shared[name]: self._set_up.get(name, 0.0) for name in used}
            seconds = max(time.monotonic() - started - sum(shared.values()), 0.0)
            # One short write in append mode is whole, also beside the other workers.
            with self._path.open("a", encoding="utf-8") as costs:
                costs.write(json.dumps(Cost(item.nodeid, seconds, shared)) + "\n")


class Ranking:
    """The plugin that prints the costliest files of a run."""

    def __init__(self) -> None:
        self._seconds: defaultdict[str, float] = defaultdict(float)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds[report.fspath] += report.duration

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        terminalreporter.section("costliest files")
        for file, seconds in sorted(self._seconds.items(), key=lambda row: -row[1])[:_FILES_SHOWN]:
            terminalreporter.write_line(f"{seconds:6.1f} s  {file}")


def register(config: pytest.Config) -> None:
    config.pluginmanager.register(Marking())
    if path := config.getoption("costs"):
        if not hasattr(config, "workerinput"):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(b"")
            config.pluginmanager.register(Ranking())
        config.pluginmanager.register(Recording(path.resolve()))
