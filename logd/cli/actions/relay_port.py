"""The admin port of `logd outbox relay`: its health and its metrics."""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections import defaultdict
from collections.abc import Iterator

from logd_client._sql.modes import finish
from logd_client._sql.relay import Relay
from logd_client._sql.store import Backlog, Store
from logd_wire.errors import ConfigError, LogdError
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4, generate_latest
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from logd.http.exposition import process_metrics
from logd.http.messages import Request, Response, json_response, text_response
from logd.http.server import HttpServer
from logd.model.addresses import parse_address


class RelayEndpoints(Collector):
    """The answers about one relay, at the paths of a node's admin port."""

    def __init__(self, relay: Relay, store: Store) -> None:
        self._relay, self._store = relay, store
        # A scrape counts the rows in the database, so only one runs at a time.
        self._scraping = asyncio.Lock()

    async def __call__(self, request: Request) -> Response:
        if request.method not in ("GET", "HEAD"):
            return text_response(405, "read only: GET or HEAD", ("Allow", "GET, HEAD"))
        if request.path in ("/healthz", "/livez"):
            return json_response(200, {"status": "alive"})
        if request.path == "/readyz":
            reasons = [
                {"code": f"{what}_unreachable", "message": f"the {what} does not answer"}
                for what in self._relay.unreachable()
            ]
            return json_response(
                503 if reasons else 200, {"ready": not reasons, "reasons": reasons}
            )
        if request.path == "/metrics":
            async with self._scraping:
                text = await asyncio.to_thread(generate_latest, self)
            return Response(200, CONTENT_TYPE_PLAIN_0_0_4, text)
        status = 200 if request.path == "/" else 404
        return text_response(status, "logd relay: /healthz /livez /readyz /metrics")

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


@contextlib.contextmanager
def serving(endpoints: RelayEndpoints, address: str) -> Iterator[str]:
    """Answer from a thread, and yield the address with its real port. Raises ConfigError."""
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        server = HttpServer(endpoints)
        try:
            bound = loop.run_until_complete(server.start(parse_address(address)))
        except LogdError as error:
            hint = "give --admin a free HOST:PORT of this machine"
            raise ConfigError(error.message, hint=hint) from error
        thread = threading.Thread(target=loop.run_forever, name="logd admin port", daemon=True)
        thread.start()
        try:
            yield bound
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            loop.run_until_complete(server.stop(1))
