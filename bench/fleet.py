"""The servers of a session. One that the next group needs too keeps running, and stays warm."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from bench import install, interpreters
from bench.grid import Group
from bench.runs import Running
from bench.servers.peers import SYSTEMS
from bench.servers.securing import client_options
from tools.processes import Processes

#: What a system does when nothing is set, where another durability is the same.
_DEFAULTS = {"kafka": "none", "rabbitmq": "none"}


class Setup(NamedTuple):
    """All that a server is started with."""

    system: str
    durability: str
    nodes: int


def setup_of(group: Group, system: str) -> Setup:
    same = group.durability == _DEFAULTS.get(system)
    return Setup(system, "default" if same else group.durability, group.nodes)


class Fleet:
    """Starts servers on demand. Their data is disposable, so they are killed, not stopped."""

    def __init__(self, data_dir: Path | None, baseline: Path | None) -> None:
        self._data_dir, self._baseline = data_dir, baseline
        self._running: dict[Setup, Running] = {}

    def get(self, setup: Setup) -> Running:
        """Raises NotToBeHadError, ServerError or OSError."""
        if setup not in self._running:
            folder = Path(tempfile.mkdtemp(prefix="logd-bench-", dir=self._data_dir)).absolute()
            self._running[setup] = Running(Processes(folder), "")
            try:
                self._start(setup, self._running[setup])
            except BaseException:
                self.keep_only(self._running.keys() - {setup})
                raise
        return self._running[setup]

    def python_of(self, setup: Setup) -> interpreters.Interpreter:
        """The Python of a logd's nodes and commands."""
        if self._baseline and setup.system.startswith("baseline"):
            return interpreters.of_checkout(self._baseline)
        return interpreters.own()

    def _start(self, setup: Setup, running: Running) -> None:
        start, parts = SYSTEMS[setup.system]
        for part in parts:
            install.ensure(part)
        if setup.system.startswith("baseline"):
            assert self._baseline is not None
            python = self.python_of(setup)
            running.address = start(running.processes, setup.durability, setup.nodes, python)
            running.python = interpreters.driving_checkout(self._baseline)
        else:
            running.address = start(running.processes, setup.durability, setup.nodes)
            running.python = interpreters.of_peers() if parts else interpreters.own()
        if setup.system == "logd-tls":
            options = client_options(running.processes.folder)
            variables = {f"LOGD_{name.upper()}": value for name, value in options.items()}
            running.python = replace(running.python, variables=variables)

    def keep_only(self, setups: Iterable[Setup]) -> None:
        unwanted = self._running.keys() - set(setups)
        for setup in unwanted:
            self._running[setup].processes.kill()
        for setup in unwanted:
            shutil.rmtree(self._running[setup].processes.folder, ignore_errors=True)
            del self._running[setup]

    def close(self) -> None:
        self.keep_only(())
