"""The health of a worker."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Hashable, Iterator, Sequence
from typing import Final

from logd_client._core.jobs.work_session import Failed, Retried
from logd_client._engine.jobs.worker import Worker
from logd_client._health.endpoints import Reason
from logd_client._health.metrics import Sample
from logd_client._health.probe import SILENT_SECONDS, Probe
from logd_client._jobs.slots import Slots

_OUTCOMES: Final = {bytes: "done", Retried: "retried", Failed: "failed"}


class WorkerProbe(Probe):
    """The probe of one `App.run`."""

    def __init__(self, worker: Worker, queues: Sequence[str], concurrency: int) -> None:
        super().__init__("worker", ",".join(queues), worker.cluster)
        self._worker, self._queues, self._concurrency = worker, queues, concurrency
        self._slots: Slots | None = None

    def started(self, slots: Slots) -> None:
        """The hooks of the start are over, which may block the loop for as long as they need."""
        self._slots, self.loop = slots, asyncio.get_running_loop()

    def calls(self) -> dict[Hashable, float]:
        slots = () if self._slots is None else self._slots._slots
        runs = (slot.latest for slot in slots if slot.run or slot.calls or slot.thread.is_busy)
        return {run: (run.stop_ms - run.time_ms) / 1000 for run in runs if run is not None}

    def loop_limit_s(self) -> float:
        return max([self._worker.timeout_ms / 1000, *filter(math.isfinite, self.calls().values())])

    def why_not_ready(self) -> Reason | None:
        if self._worker.stopping:
            return "stopping", "is stopping"
        if self._slots is None:
            return "starting", "is starting"
        for queue in self._queues:
            if not self._worker.is_served(queue, SILENT_SECONDS * 1000):
                return "partition_unavailable", f"has no session at a partition of {queue}"
        return None

    def samples(self) -> Iterator[Sample]:
        breakers = None if self._slots is None else self._slots.breakers
        yield "logd_client_open_breakers", self.labels, breakers.count_open() if breakers else 0
        yield "logd_worker_concurrency", self.labels, self._concurrency
        for queue in self._queues:
            for kind, outcome in _OUTCOMES.items():
                labels = {"queue": queue, "outcome": outcome}
                yield "logd_worker_runs_total", labels, self._worker.outcomes[queue, kind]
