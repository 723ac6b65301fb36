"""What the admin port knows of its node, from before the start until after the end."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Final, Protocol

from logd.http.snapshot import ApiNumbers, IssuerNumbers, Snapshot, TrafficNumbers
from logd.http.sync_times import SyncTimes
from logd.model.ids import format_id
from logd.model.node_config import NodeConfig
from logd.model.security_settings import exposed_listeners
from logd.node.gauges import serving_facts
from logd.node.node import Node
from logd.node.services.cluster import NodeCondition
from logd.node.services.services import Services
from logd.observe import Meters, NodeFacts, NodePhase, Reason, find_reasons
from logd.observe.readiness import find_disk_reasons
from logd.observe.software import SoftwareLabels
from logd.runtime.pacing import paced
from logd.runtime.ports import Clock, Ports
from logd.tls.store import CertificateStore

#: A disk that has not told its free space within this time does not answer.
_DISK_ANSWER_S: Final = 2.0


class CallCounts(Protocol):
    """A client port, as far as it is counted here."""

    @property
    def connections(self) -> int: ...

    @property
    def under_way(self) -> int: ...


class KafkaCounts(CallCounts, Protocol):
    """A port for Kafka clients."""

    def clients(self) -> Counter[str]: ...


class AmqpCounts(CallCounts, Protocol):
    """A port for AMQP clients."""

    @property
    def channels(self) -> int: ...

    @property
    def published(self) -> int: ...

    @property
    def unroutable(self) -> int: ...


class NodeWatch:
    """Told by the composition root how far the node is; asked by the endpoints."""

    def __init__(
        self,
        config: NodeConfig,
        ports: Ports,
        syncs: SyncTimes,
        *,
        version: str,
        certificates: CertificateStore | None = None,
    ) -> None:
        self._certificates = certificates
        self._config = config
        self._ports = ports
        self._syncs = syncs
        self._version = version
        self._phase = NodePhase.STARTING
        self._begun_ns = ports.clock.monotonic_ns()
        self._start_duration_ns: int | None = None
        self._starting: Node | None = None
        self._node: Node | None = None
        self._calls: Sequence[CallCounts] = ()
        self._kafka: Sequence[KafkaCounts] = ()
        self._amqp: Sequence[AmqpCounts] = ()
        self._software = SoftwareLabels()
        self._asking_disk: asyncio.Future[int] | None = None

    @property
    def config(self) -> NodeConfig:
        return self._config

    @property
    def clock(self) -> Clock:
        return self._ports.clock

    @property
    def services(self) -> Services | None:
        """None until the node serves."""
        return None if self._node is None else self._node.services

    def starts(self, node: Node) -> None:
        """The node is about to start."""
        self._starting = node

    def serves(
        self,
        node: Node,
        calls: Sequence[CallCounts],
        kafka: Sequence[KafkaCounts] = (),
        amqp: Sequence[AmqpCounts] = (),
    ) -> None:
        """The node has started, and clients can reach it; `calls` of each gRPC port."""
        self._node, self._calls = node, (*calls, *kafka, *amqp)
        self._kafka, self._amqp = kafka, amqp
        node.services.cluster.find_condition = self._condition
        self._phase = NodePhase.SERVING
        self._start_duration_ns = self._ports.clock.monotonic_ns() - self._begun_ns

    def stops(self) -> None:
        """The node is about to stop."""
        self._phase = NodePhase.STOPPING

    async def reasons(self) -> list[Reason]:
        """Why the node is not ready; empty when it is."""
        return find_reasons(self._facts(await self._free_bytes()))

    async def disk_problems(self) -> list[Reason]:
        """What keeps the disk of a node that serves from taking records."""
        return list((await self._condition()).problems)

    async def _condition(self) -> NodeCondition:
        if self._node is None:
            return NodeCondition()
        facts, tls = self._node.disk_facts(await self._free_bytes()), self._certificates
        return NodeCondition(
            find_disk_reasons(facts),
            facts.free_bytes,
            facts.free_bytes_min,
            round(tls.current.expires_s * 1000) if tls else None,
            self._node.scheduler.busy_share,
            self.clock.wall_ms(),
        )

    async def snapshot(self) -> Snapshot:
        """How things stand now."""
        free_bytes = await self._free_bytes()
        gauges = None if self._node is None else await paced(self.clock, self._node.measure())
        tls = self._certificates
        base = Snapshot(
            version=self._version,
            node_id=self._config.node.id,
            ready=not find_reasons(self._facts(free_bytes)),
            uptime_ns=self._ports.clock.monotonic_ns() - self._begun_ns,
            free_bytes=free_bytes,
            free_bytes_min=self._config.log.free_bytes_min,
            syncs=self._syncs.all(),
            plaintext_listeners=len(exposed_listeners(self._config.listeners, self._config.tls)),
            certificate_expires_s=tls.expires_in_s if tls else None,
            tls_reload_failures=tls.reload_failures if tls else 0,
        )
        if self._node is None:
            return base
        gathering = self._node.services.records.gathering
        if (tails := self._node.broker.driver.tails) is not None:
            base = replace(
                base,
                held_runs=tails.delayed_runs,
                tail_batches=tails.appended_batches,
                tail_reads=tails.reads,
                tail_bytes=tails.memory_bytes,
                shipped_chunks=tails.shipped_chunks,
            )
        return replace(
            base,
            start_duration_ns=self._start_duration_ns,
            cluster_id=format_id(self._node.broker.identity.cluster_id),
            connections=sum(port.connections for port in self._calls),
            connection_limit_used=self._node.services.connections.used_share,
            refused_logins=self._node.services.logins.refused,
            issuers=tuple(
                IssuerNumbers(each.settings.issuer, bool(each.failure), each.count, each.age_ms)
                for each in self._node.services.logins.issuers
            ),
            calls=sum(port.under_way for port in self._calls),
            loop_busy_ns=self._node.scheduler.busy_ns,
            compiled_batches=0 if gathering is None else gathering.hub.batches,
            kafka_clients=self._software.count(port.clients() for port in self._kafka),
            amqp_connections=sum(port.connections for port in self._amqp),
            amqp_channels=sum(port.channels for port in self._amqp),
            amqp_published=sum(port.published for port in self._amqp),
            amqp_unroutable=sum(port.unroutable for port in self._amqp),
            gauges=gauges,
            scrubbed_bytes=self._node.meters.repair.scrubbed_bytes,
            scrub_passes=self._node.meters.repair.scrub_passes,
            repaired_ranges=self._node.meters.repair.repaired_ranges,
            cleaner=replace(self._node.meters.cleaner),
            cleaner_delay_ms=self._node.meters.cleaner.delay_ms(self._ports.clock.monotonic_ms()),
            traffic=_traffic(self._node.meters),
            requests=_requests(self._node.meters),
        )

    def _facts(self, free_bytes: int | None) -> NodeFacts:
        node = self._starting
        if node is not None and node.failure is not None:
            return NodeFacts(NodePhase.FAILED)
        if self._phase is NodePhase.STARTING and node is not None and node.joining:
            waiting = node.waiting
            return NodeFacts(NodePhase.JOINING, waiting.words, waiting.is_overdue)
        if self._node is None or self._phase is not NodePhase.SERVING:
            return NodeFacts(self._phase)
        return serving_facts(self._node.broker, self._node.disk_facts(free_bytes))

    async def _free_bytes(self) -> int | None:
        """Ask the disk; None when it does not answer. A disk that hangs is asked once, not by
        every request anew: each question holds one of its few threads."""
        asking = self._asking_disk
        if asking is None or asking.done():
            asking = self._asking_disk = asyncio.ensure_future(self._ask_disk())
        # A freeze of the whole process uses up one wait, in which the disk had no chance.
        for _ in range(2):
            if not asking.done():
                await asyncio.wait((asking,), timeout=_DISK_ANSWER_S / 2)
        if not asking.done() or asking.exception() is not None:
            return None
        return asking.result()

    async def _ask_disk(self) -> int:
        return await self._ports.disk.read(self._ports.files.free_bytes)


def _traffic(meters: Meters) -> tuple[TrafficNumbers, ...]:
    return tuple(
        TrafficNumbers(
            topic=topic,
            produced_bytes=traffic.produced_bytes,
            produced_records=traffic.produced_records,
            produced_batches=traffic.produced_batches,
            duplicates=traffic.duplicates,
            fetched_bytes=traffic.fetched_bytes,
            fetched_records=traffic.fetched_records,
        )
        for topic, traffic in meters.traffic.all()
    )


def _requests(meters: Meters) -> tuple[ApiNumbers, ...]:
    return tuple(
        ApiNumbers(
            api=api,
            ok=meter.ok,
            failures=dict(meter.failures),
            ok_durations=meter.ok_durations.copy(),
            failed_durations=meter.failed_durations.copy(),
        )
        for api, meter in meters.requests.all()
    )
