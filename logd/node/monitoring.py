"""What monitoring tools may see of the cluster's queues, exchanges and nodes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from logd_wire.errors import NotLeaderError

from logd.metadata import NodeImage
from logd.model.access import Operation
from logd.model.ids import NodeId
from logd.model.queue_config import DEFAULT_EXCHANGE
from logd.model.queue_stats import QueueStats
from logd.model.topology import BUILT_IN, Binding, Exchange, QueueRef, not_found
from logd.model.vhost_access import MONITORING
from logd.model.vhosts import beside, full_name, plain_name, split_name
from logd.model.vitals import Sickness
from logd.node.access import Access
from logd.node.broker import Broker, NodeIdentity
from logd.node.caller import Caller
from logd.node.topology_rights import check_right
from logd.runtime.messages.census import node_of
from logd.runtime.pacing import ITEMS_AT_ONCE, Pacer, slices
from logd.runtime.ports import Clock


class MonitoringService:
    """The read-only view behind RabbitMQ's management API.

    Names are full names. Lists are made with pauses, and their `vhost` is None for all hosts.
    """

    def __init__(self, broker: Broker, access: Access, clock: Clock) -> None:
        self._broker = broker
        self._access = access
        self._clock = clock

    @property
    def identity(self) -> NodeIdentity:
        return self._broker.identity

    def check_current(self) -> None:
        """Raise if this node's metadata may be out of date."""
        if not self._broker.serving:
            raise NotLeaderError(
                f"node {self.identity.node_id} has no contact to the cluster",
                hint="try again, or ask another node",
            )

    def tags(self, caller: Caller) -> Sequence[str]:
        return self._access.tags(caller)

    def nodes(self, caller: Caller) -> list[NodeImage]:
        if MONITORING.isdisjoint(self.tags(caller)):
            self._access.check_cluster(caller, Operation.DESCRIBE)
        return [node for _, node in sorted(self._broker.image.nodes.items())]

    def disk_alarms(self) -> list[NodeId]:
        """The nodes that the cluster routes around because their disk takes no writes."""
        nodes, causes = self._broker.image.nodes, (Sickness.DISK_FULL, Sickness.DISK_HUNG)
        return sorted(node.node_id for node in nodes.values() if node.evicted_for in causes)

    # --- queues ------------------------------------------------------------------------------

    def queue(self, caller: Caller, name: str) -> QueueRef:
        self._check(caller, name)
        if (queue := self._broker.image.topology.queue_named(name)) is None:
            raise not_found("queue", name)
        return queue

    async def queues(self, caller: Caller, vhost: str | None) -> list[QueueRef]:
        queues = self._broker.image.topology.queues
        names = Pacer(self._clock).each(await self._visible(caller, vhost, queues))
        return [queues[name] async for name in names]

    async def stats(self, queues: Sequence[QueueRef]) -> dict[bytes, QueueStats]:
        """By id, for queues that `queue` or `queues` has returned. Unknown ones are left out."""
        return await self._broker.messages.stats(queues)

    def node_of(self, queue: QueueRef) -> NodeId:
        return node_of(self._broker.image, queue)

    # --- exchanges and bindings --------------------------------------------------------------

    def exchange(self, caller: Caller, name: str) -> Exchange:
        """The default exchange is named `amq.default`."""
        self._check(caller, name)
        is_default = plain_name(name) == DEFAULT_EXCHANGE
        return self._broker.image.topology.exchange(beside(name, "") if is_default else name)

    async def exchanges(self, caller: Caller, vhost: str | None) -> list[Exchange]:
        topology, pacer = self._broker.image.topology, Pacer(self._clock)
        declared = [*topology.exchanges, *topology.queues]
        hosts = {vhost} if vhost else {split_name(each)[0] async for each in pacer.each(declared)}
        built_in = {full_name(host, name) async for host in pacer.each(hosts) for name in BUILT_IN}
        names = await self._visible(caller, vhost, built_in.union(topology.exchanges))
        return [topology.exchange(name) async for name in pacer.each(names)]

    async def bindings(self, caller: Caller, vhost: str | None) -> list[Binding]:
        """Those whose two ends the caller may see, and the default binding of each queue."""
        topology, pacer = self._broker.image.topology, Pacer(self._clock)
        queues = await self._visible(caller, vhost, topology.queues)
        found = [_default_binding(name) async for name in pacer.each(queues)]
        for source in await self._visible(caller, vhost, topology.outgoing):
            bindings = pacer.each(topology.bindings_from(source))
            found += [each async for each in bindings if self._may_see(caller, each.destination)]
        return found

    async def bindings_to(self, caller: Caller, name: str) -> list[Binding]:
        """The bindings of a queue."""
        incoming = self._broker.image.topology.incoming
        bindings = Pacer(self._clock).each(incoming.get((self.queue(caller, name).name, False), ()))
        found = [each async for each in bindings if self._may_see(caller, each.source)]
        return [_default_binding(name), *found]

    # --- rights ------------------------------------------------------------------------------

    async def _visible(self, caller: Caller, vhost: str | None, names: Iterable[str]) -> list[str]:
        """By virtual host and name."""
        self._access.check_login(caller)
        by_host: dict[str, list[str]] = {}
        for some in slices(names, ITEMS_AT_ONCE):
            for name in some:
                host, plain = split_name(name)
                ruled = name if plain else full_name(host, DEFAULT_EXCHANGE)
                if vhost in (None, host) and self._may_see(caller, ruled):
                    by_host.setdefault(host, []).append(name)
            await self._clock.sleep_ms(0)
        return [name for host in sorted(by_host) for name in sorted(by_host[host])]

    def _may_see(self, caller: Caller, name: str) -> bool:
        return self._access.may_monitor(caller, name)

    def _check(self, caller: Caller, name: str) -> None:
        """The refusal is audited, and does not tell whether the name exists."""
        if not self._access.is_shown_by_tags(caller, name):
            check_right(self._access, caller, Operation.DESCRIBE, name)


def _default_binding(queue: str) -> Binding:
    return Binding(beside(queue, ""), queue, plain_name(queue))
