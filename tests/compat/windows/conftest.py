"""A node on Linux, and CPython for Windows under Wine to talk to it."""

import subprocess

import pytest

from tests.support.needs import need_program
from tests.support.nodes import RealNode, free_port
from tools import wine

TIMEOUT_S = 120


class Windows:
    """Python for Windows in a folder, with the address of a node in `LOGD_BOOTSTRAP`."""

    def __init__(self, folder, address):
        self.folder = folder
        self.python = wine.python()
        self.environ = wine.environment() | {"LOGD_BOOTSTRAP": address}

    def run(self, *arguments, stdin=b"", timeout=TIMEOUT_S):
        """Run Python with these arguments to its end. Its outputs are bytes."""
        # Python under Wine takes pipes as its standard streams, but no files.
        done = subprocess.run(
            [*self.python, *arguments],
            input=stdin,
            capture_output=True,
            cwd=self.folder,
            env=self.environ,
            timeout=timeout,
            check=False,
        )
        # Wine then ends the program with a code whose low byte is 0.
        assert b"to unimplemented function" not in done.stderr, done.stderr
        return done

    def program(self, source, *arguments):
        """Run a program that must succeed, and return the lines that it prints."""
        (self.folder / "program.py").write_text(source, encoding="utf-8")
        done = self.run("-X", "utf8", "program.py", *arguments)
        assert done.returncode == 0, (done.stdout + done.stderr).decode(errors="replace")
        return done.stdout.decode().splitlines()


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    settings = {"LOGD__LISTENERS__ADMIN": f"127.0.0.1:{free_port()}"}
    with RealNode(tmp_path_factory.mktemp("node") / "data", settings=settings) as started:
        yield started


@pytest.fixture
def windows(node, tmp_path):
    need_program("wine")
    need_program("micromamba")
    return Windows(tmp_path, node.address)
