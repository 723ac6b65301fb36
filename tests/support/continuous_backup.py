"""`logd backup create --every` in a process of its own."""

from tests.support.command_process import CommandProcess
from tests.support.quorum import PATIENCE_S, wait_for


class BackupProcess(CommandProcess):
    def __init__(self, target, every, environ, log):
        self.target = str(target)
        super().__init__(["backup", "create", self.target, "--every", every], environ, log)

    def metric(self, name):
        series = f'\nlogd_backup_{name}{{target="{self.target}"}} '
        return float(self.get("/metrics")[1].split(series)[1].split()[0])

    def wait_runs(self, outcome="completed", more=1):
        name = f"{outcome}_runs_total"
        wanted = self.metric(name) + more
        wait_for(f"a run has {outcome}", lambda: self.metric(name) >= wanted, 2 * PATIENCE_S)
