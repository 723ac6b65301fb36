"""A command that runs until it is stopped, in a process of its own."""

import subprocess
import sys
from contextlib import closing, suppress
from http.client import HTTPConnection

from tests.support.nodes import STOP_S, free_port
from tests.support.quorum import LOOPBACK, PATIENCE_S, wait_for


class CommandProcess:
    """The command with an admin port. Port and log file stay the same over restarts."""

    def __init__(self, arguments, environ, log):
        self.environ, self.log, self.port = environ, log, free_port()
        self.arguments = [*arguments, "--admin", f"{LOOPBACK}:{self.port}"]

    def start(self):
        with self.log.open("ab") as log:
            command = [sys.executable, "-m", "logd", *self.arguments]
            self.process = subprocess.Popen(command, env=self.environ, stderr=log)
        return self

    def check_alive(self):
        assert self.process.poll() is None, self.log.read_text()[-2_000:]

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self):
        self.check_alive()
        self.process.terminate()
        assert self.process.wait(STOP_S) == 0, self.log.read_text()[-2_000:]

    def get(self, path):
        """The status and the body, once the port is open."""
        answers = []

        def is_answered():
            self.check_alive()
            connection = HTTPConnection(LOOPBACK, self.port, timeout=PATIENCE_S)
            with suppress(ConnectionError), closing(connection):
                connection.request("GET", path)
                response = connection.getresponse()
                answers.append((response.status, response.read().decode()))
            return bool(answers)

        wait_for("the admin port answers", is_answered)
        return answers[0]

    def wait_ready(self):
        wait_for("the command is ready", lambda: self.get("/readyz")[0] == 200)

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        self.kill()
