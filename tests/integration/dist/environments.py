"""Empty environments away from the sources, and the job that an installation has to do."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

_OPEN_THE_CONSOLE = """
import http.client, subprocess, sys

command = [sys.executable, "-m", "logd", "console", "--port", "0", "-b", sys.argv[1]]
with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as console:
    try:
        server = http.client.HTTPConnection(console.stdout.readline().strip().split("//")[1])
        server.request("GET", "/")
        print(ascii(server.getresponse().read().decode()))
    finally:
        console.terminate()
"""
_READ_TWICE = """
import itertools, sys
from logd_client import Consumer, Producer

def read():
    with Consumer("jobs", bootstrap_servers=sys.argv[1], auto_offset_reset="earliest") as consumer:
        return set(itertools.islice(consumer, 1001))

with Producer(sys.argv[1], compression_type="zstd") as producer:
    for number in range(1000):
        producer.send("jobs", str(number), key="k")
print(len(read() & read()))
"""


class Environment(NamedTuple):
    """A virtual environment that sees neither the sources nor the caller's settings."""

    folder: Path

    @classmethod
    def create(cls, folder: Path, python: str = sys.executable) -> Environment:
        subprocess.run([python, "-m", "venv", folder], check=True)
        return cls(folder)

    @property
    def python(self) -> Path:
        return self.folder / "bin" / "python"

    @property
    def environ(self) -> dict[str, str]:
        hidden = ("LOGD_", "PYTHON", "PYTEST", "VIRTUAL_ENV")
        return {
            **{name: value for name, value in os.environ.items() if not name.startswith(hidden)},
            "PATH": f"{self.python.parent}:{os.environ['PATH']}",
            "XDG_CONFIG_HOME": str(self.folder / "config"),
        }

    def run(self, program: str | Path, *arguments: str | Path, **variables: str) -> str:
        """Run a program of the environment, or one with an absolute path; return its stdout."""
        done = subprocess.run(
            [self.python.parent / program, *arguments],
            cwd=self.folder,
            env={**self.environ, **variables},
            capture_output=True,
            text=True,
            timeout=1800,
            check=False,
        )
        assert done.returncode == 0, f"{done.args}\n{done.stdout}\n{done.stderr}"
        return done.stdout

    def shell(self, script: str, **variables: str) -> str:
        return self.run("/bin/bash", "-euxo", "pipefail", "-c", script, **variables)

    def install(self, *arguments: str | Path, **variables: str) -> None:
        self.run("pip", "install", "--quiet", "--no-compile", *arguments, **variables)

    @contextmanager
    def node(self) -> Iterator[str]:
        """Yield the address of a node of this environment."""
        with (
            tempfile.TemporaryFile("w+") as log,
            subprocess.Popen(
                [self.python.with_name("logd"), "serve", "--dev", "--port", "0"],
                cwd=self.folder,
                env={
                    **self.environ,
                    "LOGD__LISTENERS__ADMIN": "127.0.0.1:0",
                    "LOGD__LISTENERS__KAFKA": "127.0.0.1:0",
"LOGD__LISTENERS__AMQP": "127.0.0.1:0",
                },
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            ) as node,
        ):
            assert node.stdout is not None
            try:
                if address := node.stdout.readline().strip():
                    yield address
            finally:
                node.terminate()
            code = node.wait()
            log.seek(0)
            said = log.read()
        assert code == 0, said
        assert "cannot be guarded" not in said

    def console_page(self, address: str) -> str:
        """The overview, from a console of this environment."""
        return self.run("python", "-c", _OPEN_THE_CONSOLE, address)

    def replicate(self, base_port: int) -> None:
        """Three nodes acknowledge a record together, and serve it."""
        script = f"""
            trap 'logd dev down --delete -y' EXIT
            logd dev up --base-port {base_port}
            logd topic create copied --replication-factor 3
            echo first | logd produce copied --timeout 30
            test "$(logd consume copied -e)" = first
        """
        state = str(self.folder / "state")
        self.shell(script, XDG_STATE_HOME=state, LOGD_BOOTSTRAP=f"127.0.0.1:{base_port}")

    def do_the_job(self) -> dict[str, str]:
        """Produce and consume from the shell and from Python; return the versions in use."""
        with self.node() as address:
            self.shell("echo first | logd produce jobs", LOGD_BOOTSTRAP=address)
            assert self.run("python", "-W", "error", "-c", _READ_TWICE, address) == "1001\n"
            read = self.run("logd", "consume", "jobs", "-g", "workers", "-e", "-b", address)
        assert read.split() == ["first", *map(str, range(1000))]
        return dict(json.loads(self.run("logd", "version", "-F", "json")))
