"""What the share sessions and windows of one node have in common."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, field
from typing import Any, Final, Protocol

from logd_wire.records import Buffer

from logd.metadata import ClusterImage, TopicImage
from logd.model.ids import NodeId
from logd.model.node_config import NodeConfig
from logd.model.topic_config import TopicConfig
from logd.observe.meters import OTHERS
from logd.runtime.groups.coordinator import GroupCoordinator
from logd.runtime.peers import A, Call
from logd.runtime.ports import Ports, Spawn
from logd.runtime.readers.shared_reads import SharedReads
from logd.runtime.replicas.outcomes import ProduceOutcome

_logger = logging.getLogger("logd.groups")

_WARNING_MS: Final = 60_000
_WARNINGS_MAX: Final = 100


class Host(Protocol):
    """The node, as far as share groups need it."""

    config: NodeConfig
    groups: GroupCoordinator

    @property
    def image(self) -> ClusterImage: ...

    @property
    def stopping(self) -> bool: ...

    def ask(self, node_id: NodeId, call: Call[A], *, timeout_ms: int) -> Awaitable[A]: ...

    def topic_config(self, topic: TopicImage) -> TopicConfig: ...

    def produce(
        self, topic_id: bytes, partition: int, records: Buffer, *, leader_epoch: int, acks: int
    ) -> asyncio.Future[ProduceOutcome]: ...


@dataclass(slots=True)
class ShareContext:
    """The node's parts, and the counters of its metrics."""

    host: Host
    ports: Ports
    reads: SharedReads
    spawn: Spawn
    #: The present by the calendar, as the times of records are.
    date_ms: Callable[[], int]
    #: No task starts any more.
    is_stopped: bool = False
    #: Records that were given up without a dead letter, by group and reason.
    archived: Counter[tuple[str, str]] = field(default_factory=Counter)
    #: By group.
    dead_letters: Counter[str] = field(default_factory=Counter)
    _labels: set[str] = field(default_factory=set)
    _warned: set[tuple[str, str]] = field(default_factory=set)
    _warned_until_ms: int = 0

    def start(self, work: Coroutine[Any, Any, None], name: str) -> None:
        if self.is_stopped:
            work.close()
        else:
            self.spawn(work, name)

    def label_of(self, group_id: str) -> str:
        """The group's name in metrics, which is `OTHERS` once there are too many."""
        if len(self._labels) < self.host.config.metrics.partitions_max:
            self._labels.add(group_id)
        return group_id if group_id in self._labels else OTHERS

    def warn(self, group_id: str, subject: str, text: str) -> None:
        """Log once a minute for each group and subject."""
        if (now_ms := self.ports.clock.monotonic_ms()) >= self._warned_until_ms:
            self._warned.clear()
            self._warned_until_ms = now_ms + _WARNING_MS
        if (group_id, subject) not in self._warned and len(self._warned) < _WARNINGS_MAX:
            self._warned.add((group_id, subject))
            _logger.warning("share group %a %s", group_id[:255], text)
