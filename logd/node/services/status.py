"""Collects the status of the cluster's nodes, quorum and AMQP connections, and closes those."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import count
from typing import Final, Protocol

from logd_wire.errors import LogdError, NotLeaderError, OutcomeUnknownError

from logd.model.access import CLUSTER_NAME, USER_PREFIX, Operation, Resource
from logd.model.ids import NO_NODE, NodeId
from logd.model.node_status import (
    ConnectionStatus,
    ListenerStatus,
    NodeStatus,
    QuorumMember,
    QuorumStatus,
)
from logd.model.vhost_access import MANAGING, MONITORING
from logd.node.access import Access
from logd.node.audit import Audit
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.network.metered_scheduler import MeteredScheduler
from logd.node.network.scheduler import Share
from logd.node.services.cluster import ClusterService
from logd.platform import resources
from logd.runtime.messages.census import PATIENCE_MS
from logd.runtime.pacing import ITEMS_AT_ONCE, REST_MS
from logd.runtime.peers import (
    AskConnections,
    AskQuorum,
    AskStatus,
    AskUse,
    CloseConnection,
    ConnectionClosed,
    ConnectionsTold,
    QuorumTold,
    StatusCall,
    StatusTold,
    UseTold,
)
from logd.runtime.ports import Clock

#: Of an address and of a reason.
_TEXT_MAX: Final = 255


class ListedConnection(Protocol):
    """An AMQP connection, as the management API sees it."""

    share: Share

    @property
    def channel_count(self) -> int: ...

    def status(self, *, with_channels: bool) -> ConnectionStatus: ...

    def dismiss(self, reason: str) -> None: ...


class StatusService:
    """The status of nodes and connections: it answers for this node, and asks the others."""

    def __init__(
        self,
        broker: Broker,
        access: Access,
        audit: Audit,
        clock: Clock,
        *,
        cluster: ClusterService,
        scheduler: MeteredScheduler,
    ) -> None:
        self._broker = broker
        self._access = access
        self._audit = audit
        self._clock = clock
        self._cluster = cluster
        self._started_ms = clock.monotonic_ms()
        #: By a rising serial number, after which a listing goes on whatever has closed meanwhile.
        self._connections: dict[int, ListedConnection] = {}
        self._serials = count(1)
        self.listeners: list[ListenerStatus] = []
        self.byte_rates = scheduler.byte_rates

    # --- this node ---------------------------------------------------------------------------

    @contextmanager
    def listed(self, connection: ListedConnection) -> Iterator[None]:
        serial = next(self._serials)
        self._connections[serial] = connection
        try:
            yield
        finally:
            del self._connections[serial]

    async def tell(
        self, call: StatusCall
    ) -> StatusTold | ConnectionsTold | ConnectionClosed | QuorumTold | UseTold:
        """Answer another node."""
        if isinstance(call, AskConnections):
            return self._own_connections(call)
        if isinstance(call, CloseConnection):
            return self._close_own(call)
        if isinstance(call, AskUse):
            return self._broker.quotas.tell(call)
        if isinstance(call, AskQuorum):
            return QuorumTold(self._own_quorum())
        return StatusTold(await self._own_status())

    def _own_quorum(self) -> QuorumStatus:
        quorum = self._broker.quorum
        # A match index of 0 says only that the member has not answered this leader.
        ends = {each.node_id: each.match_index or None for each in quorum.progress}
        ends[self._broker.identity.node_id] = quorum.end_index
        known = {
            node.node_id: (node.directory_id, node.peer_address, False)
            for node in self._broker.image.nodes.values()
        }
        known |= {each.node_id: (each.directory_id, each.address, True) for each in quorum.voters}
        members = (QuorumMember(each, *known[each], ends.get(each)) for each in sorted(known))
        leader_id = None if quorum.leader_id == NO_NODE else quorum.leader_id
        return QuorumStatus(leader_id, quorum.term, quorum.commit_index, tuple(members))

    def _own_connections(self, call: AskConnections) -> ConnectionsTold:
        found, items = [], 0
        for serial, connection in self._connections.items():
            if serial > call.after:
                status = connection.status(with_channels=call.with_channels)
                found.append(status)
                items += 1 + sum(1 + len(each.consumers) for each in status.channels)
                if items >= ITEMS_AT_ONCE:
                    return ConnectionsTold(tuple(found), serial)
        return ConnectionsTold(tuple(found), 0)

    def _close_own(self, call: CloseConnection) -> ConnectionClosed:
        for each in self._connections.values():
            # Making the status of every connection would hold the loop.
            is_its_client = each.share.peer.partition(":")[2] == call.client
            if is_its_client and each.status(with_channels=False).server == call.server:
                each.dismiss(call.reason)
                return ConnectionClosed(True)
        return ConnectionClosed(False)

    async def _own_status(self) -> NodeStatus:
        free_bytes = None
        if self._cluster.find_condition:
            # A disk that hangs must not hide the other figures.
            with suppress(TimeoutError):
                async with asyncio.timeout(PATIENCE_MS / 2_000):
                    free_bytes = (await self._cluster.find_condition()).free_bytes
        return NodeStatus(
            uptime_ms=self._clock.monotonic_ms() - self._started_ms,
            connection_count=len(self._connections),
            channel_count=sum(each.channel_count for each in self._connections.values()),
            free_bytes_min=self._broker.config.log.free_bytes_min,
            free_bytes=free_bytes,
            resident_bytes=resources.resident_bytes(),
            open_files=resources.open_files(),
            open_files_max=resources.open_files_max(),
            listeners=tuple(self.listeners),
            tier_location=self._broker.config.tier.location,
        )

    # --- the cluster -------------------------------------------------------------------------

    def sees_all(self, caller: Caller) -> bool:
        """Whether the caller may see the nodes, and the connections of other users."""
        self._access.check_login(caller)
        return not MONITORING.isdisjoint(self._access.tags(caller)) or self._access.may(
            caller, Operation.DESCRIBE, Resource.CLUSTER, CLUSTER_NAME
        )

    async def nodes(
        self, caller: Caller, node_ids: Iterable[NodeId]
    ) -> dict[NodeId, NodeStatus | None]:
        """Of those that are in service. None: the node does not answer, or is too old."""
        if not self.sees_all(caller):
            self._access.check_cluster(caller, Operation.DESCRIBE)
        asked = [each for each in node_ids if each in self._broker.image.nodes_in_service]
        return dict(zip(asked, await asyncio.gather(*map(self._status_of, asked)), strict=True))

    async def _status_of(self, node_id: NodeId) -> NodeStatus | None:
        if node_id == self._broker.identity.node_id:
            return await self._own_status()
        try:
            return (await self._broker.ask(node_id, AskStatus(), timeout_ms=PATIENCE_MS)).status
        except (LogdError, TimeoutError):
            return None

    async def quorum(self, caller: Caller) -> QuorumStatus:
        """As the controller sees it, or as this node does if that one is silent or too old."""
        self._access.check_cluster(caller, Operation.DESCRIBE)
        leader_id = self._broker.quorum.leader_id
        if leader_id not in (NO_NODE, self._broker.identity.node_id):
            with suppress(LogdError, TimeoutError):
                told = await self._broker.ask(leader_id, AskQuorum(), timeout_ms=PATIENCE_MS)
                return told.status
        return self._own_quorum()

    async def connections(
        self, caller: Caller, *, with_channels: bool = False
    ) -> list[tuple[NodeId, ConnectionStatus]]:
        """As in RabbitMQ, the tags `management` and `policymaker` show a user its own."""
        if MANAGING.isdisjoint(self._access.tags(caller)):
            self._access.check_cluster(caller, Operation.DESCRIBE)
        found = await self.all_connections(caller, with_channels=with_channels)
        if self.sees_all(caller):
            return found
        return [each for each in found if USER_PREFIX + each[1].user == caller.principal]

    async def all_connections(
        self, caller: Caller, *, with_channels: bool
    ) -> list[tuple[NodeId, ConnectionStatus]]:
        """For an edge that authorizes each item. Raises unless every node in service answers."""
        self._access.check_login(caller)
        found: list[tuple[NodeId, ConnectionStatus]] = []
        for node_id in sorted(self._broker.image.nodes_in_service):
            after = 0
            while True:
                told = await self._connections_of(node_id, AskConnections(after, with_channels))
                found += ((node_id, each) for each in told.connections)
                if told.more_after <= after:
                    break
                after = told.more_after
                await self._clock.sleep_ms(REST_MS)
        return found

    async def _connections_of(self, node_id: NodeId, call: AskConnections) -> ConnectionsTold:
        if node_id == self._broker.identity.node_id:
            return self._own_connections(call)
        try:
            return await self._broker.ask(node_id, call, timeout_ms=PATIENCE_MS)
        except (LogdError, TimeoutError) as error:
            raise NotLeaderError(
                f"the connections of node {node_id} are unknown: it does not answer",
                hint="try again, and see `logd cluster health`",
            ) from error

    async def close_connection(
        self, caller: Caller, client: str, server: str, reason: str, *, is_exposed: bool
    ) -> bool:
        """Close the AMQP connection between two addresses; False if no node has it.

        `is_exposed`: the caller's listener requires a login in every mode.
        """
        self._access.check_administrator(caller, "close connections", in_every_mode=is_exposed)
        call = CloseConnection(client[:_TEXT_MAX], server[:_TEXT_MAX], reason[:_TEXT_MAX])
        what = f"closed the AMQP connection from {call.client!a} to {call.server!a}"
        with self._audit.changing(caller, what) as change:
            node_id = await self._close_anywhere(call)
            change.what = "" if node_id is None else f"{what} at node {node_id}: {call.reason!a}"
        return node_id is not None

    async def _close_anywhere(self, call: CloseConnection) -> NodeId | None:
        """One node after the other, because behind proxies two connections may have one name."""
        own_id, silent = self._broker.identity.node_id, []
        if self._close_own(call).found:
            return own_id
        for node_id in sorted(set(self._broker.image.nodes_in_service) - {own_id}):
            try:
                if (await self._broker.ask(node_id, call, timeout_ms=PATIENCE_MS)).found:
                    return node_id
            except (LogdError, TimeoutError):
                silent.append(node_id)
        if silent:
            raise OutcomeUnknownError(
                f"the connection may be at node {silent[0]}, which does not answer, or runs a "
                "release that cannot close it",
                hint="try again, and see `logd cluster health`",
            )
        return None
