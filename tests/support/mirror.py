"""`logd mirror run` in a process of its own."""

from tests.support.command_process import CommandProcess
from tests.support.quorum import wait_for


class MirrorProcess(CommandProcess):
    def __init__(self, arguments, environ, log):
        super().__init__(["mirror", "run", *arguments], environ, log)

    def metric(self, name, topic=None):
        """None if there is no such series."""
        for line in self.get("/metrics")[1].splitlines():
            if line.startswith(f"logd_mirror_{name}{{") and (not topic or f'"{topic}"' in line):
                return float(line.split()[-1])
        return None

    def wait_logged(self, text):
        def is_logged():
            self.check_alive()
            return text in self.log.read_text()

        wait_for(f"the mirror logs {text!r}", is_logged)
