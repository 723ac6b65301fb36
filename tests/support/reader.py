"""Follows a page of the manual as its reader does, and checks the output that the page shows."""

from __future__ import annotations

import contextlib
import os
import pty
import re
import signal
import subprocess
import sys
import termios
from dataclasses import dataclass, field
from pathlib import Path

_BLOCK = re.compile(
    r"(?:as\s`(?P<file>[\w.]+)`:\n\n)?^```(?P<language>\w+)\n(?P<code>.*?)^```$",
    re.MULTILINE | re.DOTALL,
)
_SERVICE = re.compile(r"logd serve|logd worker run|celery .*\bworker\b")
_ESCAPE = re.compile(r"\x1b\[[\d;?]*[A-Za-z]")


def shows(shown: str, printed: str) -> bool:
    """Whether `printed` is `shown`, apart from spacing. `…` stands for any text."""
    parts = (re.escape(" ".join(part.split())) for part in shown.split("…"))
    return re.fullmatch(".*".join(parts), " ".join(printed.split())) is not None


@dataclass
class Reader:
    """A user with terminals in one folder. Leaving the `with` block ends what still runs."""

    folder: Path
    environ: dict[str, str]
    #: Whose `python` and commands come first on the PATH.
    python: Path = Path(sys.executable)
    services: list[subprocess.Popen] = field(default_factory=list)
    #: The output of the last block that ran to its end.
    printed: str = ""

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.press_ctrl_c()

    def follow(self, page: str) -> None:
        """A block after "as `NAME`:" is saved, `text` is the last output, and the others run."""
        for file, language, code in _BLOCK.findall(page):
            if file:
                (self.folder / file).write_text(code)
            elif language == "text":
                assert shows(code, self.printed), f"shown:\n{code}\nprinted:\n{self.printed}"
            elif language == "python":
                self.printed = self._run("python", "-c", code)
            elif _SERVICE.match(code):
                self._leave_running(code)
            else:
                self.printed = self._run("bash", "-eo", "pipefail", "-c", code)

    def press_ctrl_c(self) -> None:
        while self.services:
            with self.services.pop() as service:
                service.send_signal(signal.SIGINT)
                try:
                    service.wait(timeout=30)
                finally:
                    service.kill()

    def _start(self, *command: str, **streams) -> subprocess.Popen:
        path = f"{self.python.parent}{os.pathsep}{self.environ['PATH']}"
        environ = self.environ | {"PATH": path}
        return subprocess.Popen(
            command, cwd=self.folder, env=environ, stdin=subprocess.DEVNULL, **streams
        )

    def _leave_running(self, code: str) -> None:
        is_node = code.startswith("logd serve")
        stdout = subprocess.PIPE if is_node else None
        self.services.append(self._start("bash", "-c", f"exec {code}", stdout=stdout))
        if is_node:
            assert self.services[-1].stdout.readline(), "the node did not print its address"

    def _run(self, *command: str) -> str:
        """Returns what a terminal shows of stdout, since `logd` prints tables only there."""
        screen, terminal = pty.openpty()
        termios.tcsetwinsize(terminal, (50, 120))
        with open(screen, "rb", buffering=0) as output:
            with open(terminal, "wb") as stdout:
                process = self._start(*command, stdout=stdout)
            printed = b""
            # Linux reports the end of a terminal's output as EIO.
            with process, contextlib.suppress(OSError):
                while chunk := output.read(4096):
                    printed += chunk
        text = _ESCAPE.sub("", printed.decode())
        print(command[-1], text, sep="\n")
        assert process.returncode == 0, command[-1]
        return text
