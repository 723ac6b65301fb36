"""A snapshot in the text formats of Prometheus.

prometheus-client writes the formats, and brings the metrics of process and interpreter; names,
texts and labels are those of the catalogue. All label values are escaped by it.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, cast

from prometheus_client import CollectorRegistry, GCCollector, ProcessCollector
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4, generate_latest
from prometheus_client.metrics_core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
)
from prometheus_client.openmetrics import exposition as openmetrics
from prometheus_client.registry import Collector

from logd.http.messages import Response
from logd.http.snapshot import ApiNumbers, Snapshot, TrafficNumbers
from logd.model.ids import NO_NODE
from logd.model.quotas import QuotaUse
from logd.node.gauges import Gauges, PartitionGauges, RecoveryGauges
from logd.observe import METRICS, Histogram, MetricKind, QuorumStatus
from logd.observe.meters import OK
from logd.runtime.groups.watch import GroupGauges
from logd.runtime.pacing import Pausing, slices
from logd.runtime.queues.watch import STATES, QueueGauges
from logd.runtime.shares.shares import ShareGauges
from logd.runtime.tier.keeper import TierGauges

_NS: Final = 1_000_000_000
_OPENMETRICS: Final = "application/openmetrics-text"
_WEIGHT: Final = re.compile(r";\s*q=([0-9]*\.?[0-9]+)")
_END: Final = b"# EOF\n"
_GATHERED_AT_ONCE: Final = 1_000
_LINES_AT_ONCE: Final = 100

#: A metric's name, its value, and the values of its labels.
_Sample = tuple[str, float | Histogram, *tuple[str, ...]]
#: (path, status) -> requests to the admin port.
AdminRequests = Mapping[tuple[str, int], int]

_OF_TRAFFIC: Final[dict[str, Callable[[TrafficNumbers], int]]] = {
    "logd_produced_bytes_total": lambda traffic: traffic.produced_bytes,
    "logd_produced_records_total": lambda traffic: traffic.produced_records,
    "logd_produced_batches_total": lambda traffic: traffic.produced_batches,
    "logd_produced_duplicates_total": lambda traffic: traffic.duplicates,
    "logd_fetched_bytes_total": lambda traffic: traffic.fetched_bytes,
    "logd_fetched_records_total": lambda traffic: traffic.fetched_records,
}

_OF_PARTITION: Final[dict[str, Callable[[PartitionGauges], int]]] = {
    "logd_partition_high_watermark": lambda found: found.high_watermark,
    "logd_partition_start_offset": lambda found: found.start_offset,
    "logd_partition_end_offset": lambda found: found.end_offset,
    "logd_partition_size_bytes": lambda found: found.size_bytes,
    "logd_partition_segments": lambda found: found.segments,
    "logd_partition_leader": lambda found: found.leader_id,
    "logd_partition_replicas": lambda found: found.replicas,
    "logd_partition_isr": lambda found: found.in_sync,
    "logd_partition_under_replicated": lambda found: found.in_sync < found.replicas,
    "logd_partition_damaged_ranges": lambda found: found.damaged_ranges,
}

_OF_GAUGES: Final[dict[str, Callable[[Gauges], float]]] = {
    "logd_writer_queue": lambda gauges: gauges.writer_queue,
    "logd_calendar_offset_seconds": lambda gauges: gauges.calendar_offset_ms / 1000,
    "logd_security_open": lambda gauges: int(not gauges.is_enforcing),
    "logd_topics": lambda gauges: gauges.topic_count,
    "logd_partitions": lambda gauges: gauges.partition_count,
    "logd_partitions_without_series": lambda gauges: (
        gauges.partition_count - len(gauges.partitions)
    ),
    "logd_node_fenced": lambda gauges: gauges.fenced or not gauges.in_session,
    "logd_cluster_nodes": lambda gauges: gauges.node_count,
    "logd_cluster_fenced_nodes": lambda gauges: gauges.fenced_nodes,
    "logd_cluster_leaderless_partitions": lambda gauges: gauges.leaderless,
    "logd_cluster_under_replicated_partitions": lambda gauges: gauges.under_replicated,
    "logd_cluster_under_min_isr_partitions": lambda gauges: gauges.under_min_isr,
    "logd_groups": lambda gauges: gauges.groups.count,
    "logd_groups_loading_partitions": lambda gauges: gauges.groups.loading,
    "logd_share_sessions": lambda gauges: gauges.shares.sessions,
    "logd_share_locked_records": lambda gauges: gauges.shares.locked,
    "logd_transactional_ids": lambda gauges: gauges.transactions.ids,
    "logd_transactions_open": lambda gauges: gauges.transactions.open,
    "logd_damaged_partitions": lambda gauges: gauges.damaged_partitions,
}

_OF_RECOVERY: Final[dict[str, Callable[[RecoveryGauges], int]]] = {
    "logd_recovery_clean_logs": lambda recovery: recovery.clean_logs,
    "logd_recovery_scanned_bytes": lambda recovery: recovery.scanned_bytes,
    "logd_recovery_kept_bytes": lambda recovery: recovery.kept_bytes,
    "logd_recovery_cut_bytes": lambda recovery: recovery.cut_bytes,
}

_OF_STATUS: Final[dict[str, Callable[[QuorumStatus], int]]] = {
    "logd_raft_term": lambda status: status.term,
    "logd_raft_leader": lambda status: NO_NODE if status.leader_id is None else status.leader_id,
    "logd_raft_voters": lambda status: len(status.voters),
    "logd_raft_commit_index": lambda status: status.commit_index,
    "logd_raft_applied_index": lambda status: status.applied_index,
    "logd_raft_applied_lag_entries": lambda status: max(
        0, status.commit_index - status.applied_index
    ),
    "logd_raft_end_index": lambda status: status.end_index,
    "logd_raft_caught_up": lambda status: status.caught_up,
}

_OF_QUEUE_TOTALS: Final = {
    "logd_queue_added_total": "added",
    "logd_queue_leased_total": "leased",
    "logd_queue_settled_total": "settled",
    "logd_queue_retried_total": "retried",
    "logd_queue_failed_total": "failed",
    "logd_queue_lost_total": "lost",
    "logd_queue_deduplicated_total": "deduplicated",
    "logd_queue_moved_total": "moved",
    "logd_queue_dropped_letters_total": "dropped_letters",
}

_FAMILIES: Final[dict[MetricKind, Callable[..., Any]]] = {
    MetricKind.COUNTER: CounterMetricFamily,
    MetricKind.GAUGE: GaugeMetricFamily,
    MetricKind.HISTOGRAM: HistogramMetricFamily,
}
_OUTCOMES: Final = ("committed", "aborted", "timed_out")
_ROLES: Final = ("follower", "pre-candidate", "candidate", "leader")


def process_metrics() -> list[Metric]:
    """The metrics of process and interpreter. They come from files, so a thread reads them."""
    interpreter = CollectorRegistry()
    GCCollector(interpreter)
    process = list(ProcessCollector(registry=None).collect())
    return [*(process or [_cpu_time()]), *interpreter.collect()]


def _cpu_time() -> Metric:
    """The one figure of a process that needs no /proc."""
    words = "Total user and system CPU time spent in seconds."
    return CounterMetricFamily("process_cpu_seconds_total", words, value=time.process_time())


def render(
    snapshot: Snapshot, admin_requests: AdminRequests, accept: str, process: Sequence[Metric] = ()
) -> Pausing[Response]:
    """Return the answer to a scrape; `accept` is the request's header, whatever it holds.

    It runs on the loop. A thread would keep the GIL for milliseconds at each of the loop's
    system calls.
    """
    is_open = _prefers_openmetrics(accept)
    write: Callable[[Collector], bytes] = (
        openmetrics.generate_latest if is_open else generate_latest
    )
    by_name: dict[str, list[_Sample]] = {name: [] for name in METRICS}
    for some in slices(_samples(snapshot, admin_requests), _GATHERED_AT_ONCE):
        for sample in some:
            by_name[sample[0]].append(sample)
        yield
    parts = []
    for name, samples in by_name.items():
        head = write(_Families(_family(name, ()))).removesuffix(_END)
        parts.append(head)
        # A histogram has a line for each of its buckets.
        size = _LINES_AT_ONCE // (20 if METRICS[name].kind is MetricKind.HISTOGRAM else 1)
        for some in slices(samples, size):
            parts.append(write(_Families(_family(name, some)))[len(head) :].removesuffix(_END))
            yield
    parts.append(write(_Families(*process)))
    content_type = openmetrics.CONTENT_TYPE_LATEST if is_open else CONTENT_TYPE_PLAIN_0_0_4
    return Response(200, content_type, b"".join(parts))


def _prefers_openmetrics(accept: str) -> bool:
    """Whether OpenMetrics is named, acceptable, and weighs no less than plain text."""
    weights: dict[str, float] = {}
    for entry in accept.lower().split(","):
        media_type = entry.partition(";")[0].strip()
        weight = float(found[1]) if (found := _WEIGHT.search(entry)) else 1.0
        weights[media_type] = max(weight, weights.get(media_type, 0.0))
    plain = next((weights[each] for each in ("text/plain", "text/*", "*/*") if each in weights), 0)
    wanted = weights.get(_OPENMETRICS, 0.0)
    return wanted > 0 and wanted >= plain


class _Families(Collector):
    """Metrics in the form that prometheus-client writes."""

    def __init__(self, *families: Metric) -> None:
        self._families = families

    def collect(self) -> Iterable[Metric]:
        return self._families


def _family(name: str, samples: Iterable[_Sample]) -> Metric:
    metric = METRICS[name]
    family = _FAMILIES[metric.kind](name, metric.doc, labels=metric.labels)
    for _, value, *labels in samples:
        if isinstance(value, Histogram):
            bounds = [*(str(bound / _NS) for bound in value.bounds_ns), "+Inf"]
            buckets = list(zip(bounds, value.cumulative(), strict=True))
            family.add_metric(labels, buckets, value.sum_ns / _NS)
        else:
            family.add_metric(labels, value)
    return cast("Metric", family)


def _samples(snapshot: Snapshot, admin_requests: AdminRequests) -> Iterator[_Sample]:
    yield from _of_node(snapshot)
    yield from _of_issuers(snapshot)
    yield from _of_traffic(snapshot)
    for (path, status), count in sorted(admin_requests.items()):
        yield "logd_admin_requests_total", count, path, str(status)
    if snapshot.gauges is not None:
        for node_id, cause in snapshot.gauges.evictions:
            yield "logd_cluster_evicted_node", bool(cause), str(node_id), cause
        yield from _of_gauges(snapshot.gauges)


def _of_issuers(snapshot: Snapshot) -> Iterator[_Sample]:
    yield "logd_oidc_issuer_unreachable", any(each.is_failing for each in snapshot.issuers)
    for each in snapshot.issuers:
        yield "logd_oidc_fetch_failing", each.is_failing, each.issuer
        yield "logd_oidc_keys", each.keys, each.issuer
        if each.age_ms is not None:
            yield "logd_oidc_keys_age_seconds", each.age_ms / 1000, each.issuer


def _of_node(snapshot: Snapshot) -> Iterator[_Sample]:
    yield "logd_build_info", 1, snapshot.version
    yield "logd_node_info", 1, str(snapshot.node_id), snapshot.cluster_id
    yield "logd_node_up", snapshot.ready
    yield "logd_uptime_seconds", snapshot.uptime_ns / _NS
    yield "logd_plaintext_listeners", snapshot.plaintext_listeners
    yield "logd_tls_reload_failures_total", snapshot.tls_reload_failures
    yield "logd_logins_refused_total", snapshot.refused_logins
    if snapshot.certificate_expires_s is not None:
        yield "logd_tls_certificate_expires_seconds", snapshot.certificate_expires_s
    if snapshot.start_duration_ns is not None:
        yield "logd_start_duration_seconds", snapshot.start_duration_ns / _NS
    if snapshot.free_bytes is not None:
        yield "logd_disk_free_bytes", snapshot.free_bytes
    yield "logd_disk_free_min_bytes", snapshot.free_bytes_min
    yield "logd_open_connections", snapshot.connections
    yield "logd_connection_limit_used_ratio", snapshot.connection_limit_used
    yield "logd_calls_under_way", snapshot.calls
    yield "logd_loop_busy_seconds_total", snapshot.loop_busy_ns / _NS
    yield "logd_compiled_path_batches_total", snapshot.compiled_batches
    yield "logd_commit_delay_runs_total", snapshot.held_runs
    yield "logd_tail_batches_total", snapshot.tail_batches
    yield "logd_tail_reads_total", snapshot.tail_reads
    yield "logd_tail_bytes", snapshot.tail_bytes
    yield "logd_shipped_chunks_total", snapshot.shipped_chunks
    for software, connections in snapshot.kafka_clients:
        yield "logd_kafka_clients", connections, software
    yield "logd_amqp_connections", snapshot.amqp_connections
    yield "logd_amqp_channels", snapshot.amqp_channels
    yield "logd_amqp_published_total", snapshot.amqp_published
    yield "logd_amqp_unroutable_total", snapshot.amqp_unroutable
    yield "logd_scrubbed_bytes_total", snapshot.scrubbed_bytes
    yield "logd_scrub_passes_total", snapshot.scrub_passes
    yield "logd_repaired_ranges_total", snapshot.repaired_ranges
    yield "logd_cleaner_passes_total", snapshot.cleaner.passes
    yield "logd_cleaner_io_bytes_total", snapshot.cleaner.io_bytes
    yield "logd_cleaner_removed_bytes_total", snapshot.cleaner.removed_bytes
    yield "logd_cleaner_backlog_bytes", snapshot.cleaner.backlog_bytes
    yield "logd_cleaner_delay_seconds", snapshot.cleaner_delay_ms / 1000
    yield "logd_cleaner_failing_partitions", snapshot.cleaner.failing
    for log, histogram in snapshot.syncs:
        yield "logd_fsync_duration_seconds", histogram, log


def _of_traffic(snapshot: Snapshot) -> Iterator[_Sample]:
    for traffic in snapshot.traffic:
        topic = snapshot.gauges.label_of(traffic.topic) if snapshot.gauges else traffic.topic
        for name, number in _OF_TRAFFIC.items():
            yield name, number(traffic), topic
    for requests in snapshot.requests:
        yield from _of_requests(requests)


def _of_requests(requests: ApiNumbers) -> Iterator[_Sample]:
    yield "logd_requests_total", requests.ok, requests.api, OK
    for code, count in sorted(requests.failures.items()):
        yield "logd_requests_total", count, requests.api, code
    name = "logd_request_duration_seconds"
    yield name, requests.ok_durations, requests.api, "ok"
    if any(requests.failed_durations.counts):
        yield name, requests.failed_durations, requests.api, "error"


def _of_budgets(gauges: Gauges) -> Iterator[_Sample]:
    for budget, (held, limit) in gauges.budgets.items():
        yield "logd_budget_held_bytes", held, budget
        yield "logd_budget_limit_bytes", limit, budget
    for resource, (used, limit) in gauges.shared.items():
        yield "logd_shared_used_ratio", used / max(limit, 1), resource
    yield from (("logd_memory_queue_bytes", size, name) for name, size in gauges.memory_queues)


def _of_quotas(uses: Iterable[QuotaUse]) -> Iterator[_Sample]:
    for (scope, measure, limit), used in uses:
        labels = str(scope), measure.value
        yield "logd_quota_limit", limit, *labels
        yield "logd_quota_used", used, *labels


def _of_tier(tier: TierGauges) -> Iterator[_Sample]:
    yield "logd_tier_size_bytes", tier.size_bytes
    yield "logd_tier_waiting_bytes", tier.waiting_bytes
    yield "logd_tier_blocked", tier.is_blocked
    yield "logd_tier_damaged_ranges", tier.damaged_ranges
    yield "logd_tier_cache_bytes", tier.cache_bytes
    yield "logd_tier_uploaded_bytes_total", tier.uploaded_bytes
    yield "logd_tier_downloaded_bytes_total", tier.downloaded_bytes
    for (kind, succeeded), count in tier.requests.items():
        yield "logd_tier_requests_total", count, kind, "ok" if succeeded else "error"


def _of_gauges(gauges: Gauges) -> Iterator[_Sample]:
    for name, of_gauges in _OF_GAUGES.items():
        yield name, of_gauges(gauges)
    yield from _of_budgets(gauges)
    yield from (("logd_producer_ids", count, place) for place, count in gauges.producer_ids.items())
    yield "logd_producer_ids_recalled_total", gauges.recalled_producer_ids
    for found in gauges.partitions:
        labels = gauges.label_of(found.topic), str(found.partition)
        for name, of_partition in _OF_PARTITION.items():
            yield name, of_partition(found), *labels
    for name, of_recovery in _OF_RECOVERY.items():
        yield name, of_recovery(gauges.recovery)
    yield from _of_quotas(gauges.quotas)
    yield from _of_tier(gauges.tier)
    yield from _of_groups(gauges.groups, gauges.label_of)
    yield from _of_shares(gauges.shares)
    for outcome in _OUTCOMES:
        yield "logd_transactions_total", gauges.transactions.outcomes.get(outcome, 0), outcome
    yield "logd_transaction_oldest_open_seconds", gauges.transactions.oldest_ms / 1000
    yield from _of_queues(gauges.queues, gauges.label_of)
    for name, of_status in _OF_STATUS.items():
        yield name, of_status(gauges.status)
    for node_id, lag in gauges.status.lags:
        yield "logd_raft_replication_lag_entries", lag, str(node_id)
    for role in _ROLES:
        yield "logd_raft_role", role == gauges.status.role, role


def _of_shares(shares: ShareGauges) -> Iterator[_Sample]:
    for (group_id, reason), count in shares.archived.items():
        yield "logd_share_archived_records_total", count, group_id, reason
    for group_id, count in shares.dead_letters.items():
        yield "logd_share_dead_letters_total", count, group_id
    for group_id, count in shares.waiting.items():
        yield "logd_share_dead_letters_waiting", count, group_id


def _of_groups(groups: GroupGauges, label_of: Callable[[str], str]) -> Iterator[_Sample]:
    for group_id, members in groups.members:
        yield "logd_group_members", members, group_id
    for lag in groups.lags:
        labels = (lag.group_id, label_of(lag.topic), lag.partition)
        yield "logd_group_lost_records", lag.lost, *labels
        yield "logd_group_lag_records", lag.records, *labels
        seconds = -1 if lag.lag_ms < 0 else lag.lag_ms / 1000
        yield "logd_group_lag_seconds", seconds, *labels


def _of_queues(queues: QueueGauges, label_of: Callable[[str], str]) -> Iterator[_Sample]:
    for topic, level in queues.levels.items():
        queue = label_of(topic)
        for state in STATES:
            yield "logd_queue_jobs", level[state], queue, state
        yield "logd_queue_schedules", level["schedules"], queue
        yield "logd_queue_state_bytes", level["state_bytes"], queue
        yield "logd_queue_sessions", level["sessions"], queue
        yield "logd_queue_unattended_jobs", level["unattended"], queue
        yield "logd_queue_oldest_waiting_seconds", level["oldest_waiting_ms"] / 1000, queue
    for topic, totals in queues.totals.items():
        for name, key in _OF_QUEUE_TOTALS.items():
            yield name, totals[key], label_of(topic)
    yield "logd_queue_memory_bytes", queues.used_bytes
    yield "logd_queue_memory_limit_bytes", -1 if queues.limit_bytes is None else queues.limit_bytes
    yield "logd_queue_memory_refusals_total", queues.refusals
    yield "logd_queue_turn_seconds", queues.turns
    yield "logd_queue_load_seconds", queues.loads
