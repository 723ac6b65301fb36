"""What one scrape shows, as values that stay the same while they are written out."""

from __future__ import annotations

from dataclasses import dataclass, field

from logd.node.gauges import Gauges
from logd.observe import Histogram
from logd.observe.meters import CleanerMeters


@dataclass(frozen=True, slots=True)
class TrafficNumbers:
    """The traffic of one topic; "" is that of all topics without series of their own."""

    topic: str
    produced_bytes: int
    produced_records: int
    produced_batches: int
    duplicates: int
    fetched_bytes: int
    fetched_records: int


@dataclass(frozen=True, slots=True)
class ApiNumbers:
    """The requests of one method."""

    api: str
    ok: int
    failures: dict[str, int]
    ok_durations: Histogram
    failed_durations: Histogram


@dataclass(frozen=True, slots=True)
class IssuerNumbers:
    """The keys of one issuer. `age_ms` is None if they were never fetched."""

    issuer: str
    is_failing: bool
    keys: int
    age_ms: int | None


@dataclass(frozen=True, slots=True)
class Snapshot:
    """Everything that metrics are made of, at one moment; nothing in it changes any more.

    What is only known once the node serves is None or empty before.
    """

    version: str
    node_id: int
    ready: bool
    uptime_ns: int
    free_bytes: int | None
    free_bytes_min: int
    syncs: list[tuple[str, Histogram]]
    plaintext_listeners: int = 0
    certificate_expires_s: float | None = None
    tls_reload_failures: int = 0
    refused_logins: int = 0
    issuers: tuple[IssuerNumbers, ...] = ()
    start_duration_ns: int | None = None
    cluster_id: str = ""
    connections: int = 0
    connection_limit_used: float = 0
    calls: int = 0
    loop_busy_ns: int = 0
    compiled_batches: int = 0
    held_runs: int = 0
    tail_batches: int = 0
    tail_reads: int = 0
    tail_bytes: int = 0
    shipped_chunks: int = 0
    kafka_clients: tuple[tuple[str, int], ...] = ()
    amqp_connections: int = 0
    amqp_channels: int = 0
    amqp_published: int = 0
    amqp_unroutable: int = 0
    scrubbed_bytes: int = 0
    scrub_passes: int = 0
    repaired_ranges: int = 0
    cleaner: CleanerMeters = field(default_factory=CleanerMeters)
    cleaner_delay_ms: int = 0
    gauges: Gauges | None = None
    traffic: tuple[TrafficNumbers, ...] = ()
    requests: tuple[ApiNumbers, ...] = ()
