"""A continuous backup beside the soak's loads, and the check of its restore."""

import json
import time

from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.continuous_backup import BackupProcess


class Backups:
    """The command, and what each load had acknowledged at each time.

    A load has `acknowledged()`, whose result its `check_restored(cluster, result)` takes.
    """

    def __init__(self, cluster, loads, target, every_s, variables=None):
        self._loads, self._variables, self._history = loads, variables or {}, []
        self.command = BackupProcess(
            target, f"{every_s:g}s", self._environ(cluster), cluster.folder / "backup.log"
        )

    def _environ(self, cluster):
        login = cluster.variables("admin", cluster.password)
        return clean_environ(cluster.folder) | login | self._variables

    def watch(self, turns):
        for _ in turns(0.01):
            marks = [load.acknowledged() for load in self._loads]
            if not self._history or marks != self._history[-1][0]:
                self._history.append((marks, time.time() * 1000))

    def restore(self, cluster):
        """Restore the newest backup. It must have all that was acknowledged before it began."""
        words = ("backup", "restore", self.command.target, "-F", "json")
        done = Shell(self._environ(cluster)).process(*words)
        assert done.returncode == 0, done.stderr.decode()
        backup = json.loads(done.stdout)
        marks = [marks for marks, at_ms in self._history if at_ms < backup["began_ms"]][-1]
        counts = {"complete backups": backup["number"]}
        for load, mark in zip(self._loads, marks, strict=True):
            counts |= load.check_restored(cluster, mark)
        assert all(counts.values()), counts
        return counts
