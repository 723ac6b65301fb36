"""Everything that a protocol edge may ask of a node."""

from __future__ import annotations

from logd.node.access import Access
from logd.node.audit import Audit
from logd.node.backups import BackupService
from logd.node.broker import Broker
from logd.node.classic_groups import ClassicGroupService
from logd.node.cluster import ClusterService
from logd.node.connections import Connections
from logd.node.groups import GroupService
from logd.node.logins.service import LoginService
from logd.node.messages import MessageService
from logd.node.metered_scheduler import MeteredScheduler
from logd.node.mirrors import MirrorService
from logd.node.monitoring import MonitoringService
from logd.node.policies import PolicyService
from logd.node.previews import PreviewService
from logd.node.queues import QueueService
from logd.node.quotas import QuotaService
from logd.node.records import RecordService
from logd.node.schemas import SchemaService
from logd.node.security import SecurityService
from logd.node.share_groups import ShareGroupService
from logd.node.status import StatusService
from logd.node.throttle_rates import ThrottleRateService
from logd.node.tier import TierService
from logd.node.topics import TopicService
from logd.node.topology import TopologyService
from logd.node.transactions import TransactionService
from logd.runtime.ports import Clock, Disk


class Services:
    """Operations take the caller first. Each checks its arguments, authorizes, and acts.

    They are called on the node's event loop and refuse with LogdError. An edge passes every
    exception through `incidents.presentable` before it answers.
    """

    def __init__(
        self,
        broker: Broker,
        clock: Clock,
        hashing: Disk | None = None,
        scheduler: MeteredScheduler | None = None,
    ) -> None:
        scheduler = scheduler or MeteredScheduler()
        audit = Audit(clock)
        access = Access(broker, audit)
        self.connections = Connections(broker.config.limits.connections, access)
        self.logins = LoginService(broker, access, audit, clock, hashing)
        self.security = SecurityService(broker, access, audit, clock)
        self.records = RecordService(broker, access, clock)
        if self.records.gathering is not None:
            scheduler.poll_pause_ms = self.records.gathering.tick.poll_pause_ms
        self.topics = TopicService(broker, access, audit, clock)
        self.groups = GroupService(broker, access, audit, clock)
        self.classic_groups = ClassicGroupService(broker, access)
        self.share_groups = ShareGroupService(broker, access, audit)
        self.transactions = TransactionService(broker, access, audit, clock)
        self.queues = QueueService(broker, access, audit)
        self.topology = TopologyService(broker, access, audit, clock)
        self.policies = PolicyService(broker, access, audit, clock)
        self.previews = PreviewService(broker, self.topics, self.policies, clock)
        self.quotas = QuotaService(broker, access, audit)
        self.throttle_rates = ThrottleRateService(broker, access, audit, clock)
        self.messages = MessageService(broker, access, self.topology, clock)
        self.schemas = SchemaService(broker, access, audit, clock, has_threads=hashing is not None)
        self.monitoring = MonitoringService(broker, access, clock)
        self.backups = BackupService(broker, access, audit, clock)
        self.mirrors = MirrorService(broker, access, audit, clock)
        self.tier = TierService(broker, access, audit)
        self.cluster = ClusterService(
            broker,
            access,
            audit,
            clock,
            scheduler,
            connections=self.connections,
            issuer_failure=self.logins.issuer_failure,
        )
        self.status = StatusService(
            broker, access, audit, clock, cluster=self.cluster, scheduler=scheduler
        )
