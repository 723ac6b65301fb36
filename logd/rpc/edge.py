"""What the handlers of every request family share."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Protocol, TypeVar

from logd_proto.v1 import common_pb2
from logd_wire.errors import ErrorCode, LogdError, NotLeaderError

from logd.metadata import PartitionImage
from logd.metadata.image import NodeImage
from logd.model.ids import NodeId
from logd.node.services.services import Services
from logd.observe import RequestMeters
from logd.rpc.errors import to_proto
from logd.runtime.ports import Clock

T = TypeVar("T")


class Offload(Protocol):
    """Runs work that would hold the event loop up, on few threads, in the order of the calls."""

    def __call__(self, work: Callable[[], T]) -> Awaitable[T]: ...


class ThreadOffload:
    """Implements `Offload` with threads of its own, so that slow requests delay no disk work."""

    def __init__(self, threads: int = 2) -> None:
        self._pool = ThreadPoolExecutor(threads, "rpc")

    def __call__(self, work: Callable[[], T]) -> Awaitable[T]:
        return asyncio.get_running_loop().run_in_executor(self._pool, work)

    def close(self) -> None:
        """Wait for what was accepted, then release the threads."""
        self._pool.shutdown()


@dataclass(frozen=True, slots=True)
class Edge:
    """A node as the handlers of one listener see it.

    `addresses`: where the clients of this listener find nodes that they would not find where these
    are registered.
    """

    services: Services
    clock: Clock
    offload: Offload
    addresses: Mapping[NodeId, str] = field(default_factory=dict)
    requests: RequestMeters = field(default_factory=RequestMeters)
    #: Like `addresses`, for the Kafka clients in the same network.
    kafka_addresses: Mapping[NodeId, str] = field(default_factory=dict)

    def address_of(self, node: NodeImage) -> str:
        """Where clients of this listener find the node."""
        return self.addresses.get(node.node_id, node.address)

    def leader_hint(self, state: PartitionImage) -> common_pb2.LeaderHint:
        return common_pb2.LeaderHint(
            leader_id=state.leader_id,
            leader_epoch=state.leader_epoch,
            address=self._address_by_id(state.leader_id),
        )

    async def redirecting(self, work: Awaitable[T]) -> T:
        """The answer; a refusal says where clients of this listener find the leader."""
        try:
            return await work
        except NotLeaderError as error:
            self._add_address(error)
            raise

    def refusal(self, error: LogdError) -> common_pb2.Error:
        """`error` as part of a response, with the leader's address as in `redirecting`."""
        if isinstance(error, NotLeaderError):
            self._add_address(error)
        return to_proto(error)

    def _add_address(self, error: NotLeaderError) -> None:
        if error.code is not ErrorCode.NOT_CONTROLLER:
            error.leader_address = self._address_by_id(NodeId(error.leader_id))

    def _address_by_id(self, node_id: NodeId) -> str:
        node = self.services.cluster.node_of(node_id)
        return "" if node is None else self.address_of(node)
