"""The admin port of `logd outbox relay`: its health and its metrics."""

from __future__ import annotations

import contextlib
import time
from collections import defaultdict
from collections.abc import Iterator

from logd_client._sql.modes import finish
from logd_client._sql.relay import OutboxRelay
from logd_client._sql.store import Backlog, Store
from logd_wire.errors import LogdError
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, Metric

from logd.cli.actions.admin_port import CommandEndpoints
from logd.http.exposition import process_metrics


class RelayEndpoints(CommandEndpoints):
    """The health and metrics of one relay."""

    def __init__(self, relay: OutboxRelay, store: Store) -> None:
        super().__init__("relay")
        self._relay, self._store = relay, store

    def problems(self) -> dict[str, str]:
        return {
            f"{what}_unreachable": f"the {what} does not answer"
            for what in self._relay.unreachable()
        }

    def collect(self) -> Iterator[Metric]:
        unreachable, publishers = self._relay.unreachable(), self._relay.publishers.copy()
        yield GaugeMetricFamily("logd_relay_up", "1 while it is ready.", int(not unreachable))
        sent = CounterMetricFamily("logd_relay_sent_rows", "Rows sent.", labels=["outbox"])
        active = _gauge("logd_relay_active", "1 if this relay sends the outbox, 0 if it stands by.")
        blocked = _gauge("logd_relay_blocked", "1 while rows wait after a failure.")
        for name, publisher in publishers.items():
            sent.add_metric([name], publisher.sent)
            active.add_metric([name], publisher.is_active)
            blocked.add_metric([name], publisher.is_blocked)
        yield from (sent, active, blocked, *process_metrics())
        if "database" not in unreachable:
            with contextlib.suppress(LogdError):
                yield from self._backlog(list(publishers))

    def _backlog(self, names: list[str]) -> list[Metric]:
        outboxes: dict[str, list[Backlog]] = defaultdict(list, {name: [] for name in names})
        for each in finish(self._store.backlog(None)):
            outboxes[each.outbox].append(each)
        waiting = _gauge("logd_outbox_waiting_rows", "Rows that wait for a relay.")
        failed = _gauge("logd_outbox_failed_rows", "Rows that are set aside.")
        oldest = _gauge("logd_outbox_oldest_seconds", "The age of the first row that waits.")
        for name in filter(self._relay.serves, outboxes):
            count = sum(each.waiting for each in outboxes[name])
            first = finish(self._store.oldest(name, 1)) if count else []
            waiting.add_metric([name], count)
            failed.add_metric([name], sum(each.failed for each in outboxes[name]))
            age_s = time.time() - first[0].created_ms / 1000 if first else 0
            oldest.add_metric([name], max(0, age_s))
        return [waiting, failed, oldest]


def _gauge(name: str, meaning: str) -> GaugeMetricFamily:
    return GaugeMetricFamily(name, meaning, labels=["outbox"])
