"""The admin port of `logd backup create --every`: its health and its metrics."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator

from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, Metric

from logd.backups.repeating import ContinuousBackup
from logd.cli.actions.admin_port import CommandEndpoints
from logd.http.exposition import process_metrics


class BackupEndpoints(CommandEndpoints):
    """The health and metrics of a continuous backup. They ask neither cluster nor target."""

    def __init__(self, backups: ContinuousBackup) -> None:
        super().__init__("backup")
        self._backups = backups

    def problems(self) -> dict[str, str]:
        # The port has no login, so the error itself stays in the log.
        backups, found = self._backups, {}
        if backups.is_failing:
            found["backup_failed"] = "the last run failed; the log says why"
        elif not backups.completed:
            found["starting"] = "the first run is not complete"
        if backups.newest and backups.newest.lacking:
            found["backup_incomplete"] = "a part of the cluster was unavailable; see the log"
        return found

    def collect(self) -> Iterator[Metric]:
        backups, newest = self._backups, self._backups.newest
        began = newest.complete_ms / 1000 if newest else 0
        age = max(time.time() - began, 0) if began else math.inf
        lacking = len(newest.lacking) if newest else 0
        for name, value, meaning in (
            ("up", int(not self.problems()), "1 while it is ready."),
            ("age_seconds", age, "The time since the newest complete backup began."),
            ("newest_timestamp_seconds", began, "When that backup began; 0 without one."),
            ("size_bytes", newest.size if newest else 0, "The size of the newest backup."),
            ("unavailable_partitions", lacking, "Partitions that the newest backup lacks."),
            ("loss_timestamp_seconds", backups.loss_ms / 1000, "When saved records were missed."),
            ("interval_seconds", backups.every_seconds, "The value of --every."),
            ("run_seconds", backups.run_seconds, "How long the last complete run took."),
            ("completed_runs_total", backups.completed, "Runs that added a backup."),
            ("failed_runs_total", backups.failed, "Runs that failed."),
            ("copied_bytes_total", backups.copied_bytes, "Bytes that complete runs copied."),
        ):
            kind = CounterMetricFamily if name.endswith("_total") else GaugeMetricFamily
            family = kind(f"logd_backup_{name}", meaning, labels=["target"])
            family.add_metric([backups.folder.where], value)
            yield family
        yield from process_metrics()
