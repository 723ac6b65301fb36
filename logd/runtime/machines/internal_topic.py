"""An internal topic that spreads keys over nodes: the leader of a key's partition coordinates it.

The first search for a coordinator creates the topic, with one replica for each configured voter and
three at most. Creation needs a majority of them in service; the others copy their replicas later.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Generic

from logd_wire import partition_for_key
from logd_wire.errors import (
    CoordinatorLoadingError,
    ErrorCode,
    LogdError,
    NotCoordinatorError,
    TopicExistsError,
    UnknownTopicError,
)

from logd.metadata import CreateTopic, PartitionImage, TopicImage
from logd.metadata.vacancies import default_replicas
from logd.model.ids import NO_NODE, TopicId
from logd.model.node_config import NodeConfig
from logd.runtime.machines.drivers import D, Drivers
from logd.runtime.ports import Clock, Rng
from logd.runtime.quorum.metadata_driver import MetadataDriver

#: How long a request waits for a coordinator that is loading, and how often it looks.
LOAD_WAIT_MS: Final = 1_000
_LOAD_POLL_MS: Final = 10


@dataclass(frozen=True, slots=True)
class InternalTopic:
    """Describes the topic. `name` and `partitions` are part of the on-disk format."""

    name: str
    #: What a key names, in the singular, for messages.
    noun: str
    partitions: int
    config: Mapping[str, str]
    #: None: it is drawn.
    topic_id: TopicId | None = None

    def partition_of(self, key: str) -> int:
        """The partition that a key belongs to."""
        return partition_for_key(key.encode(), self.partitions)


class Coordinators(Generic[D]):
    """Finds the coordinator of a key: in the cluster, or among the drivers of this node."""

    def __init__(
        self,
        topic: InternalTopic,
        drivers: Drivers[D],
        config: NodeConfig,
        metadata: MetadataDriver,
        rng: Rng,
    ) -> None:
        self._topic = topic
        self._drivers = drivers
        self._config = config
        self._metadata = metadata
        self._rng = rng

    async def find(self, key: str) -> PartitionImage:
        """The partition of a key, led by somebody; makes the topic.

        Raises CoordinatorLoadingError while there is nobody who could coordinate.
        """
        name, noun = self._topic.name, self._topic.noun
        topic = await self._created()
        state = topic.partition(self._topic.partition_of(key))
        if state.leader_id == NO_NODE:
            raise CoordinatorLoadingError(
                f"{name}-{state.partition}, to which the {noun} belongs, is led by nobody at "
                "the moment",
                hint="try again; `logd cluster partitions` says which nodes are missing",
            )
        return state

    async def _created(self) -> TopicImage:
        name, noun = self._topic.name, self._topic.noun
        image = self._metadata.image
        if name in image.topic_ids:
            return image.topic_named(name)
        peers = [peer.node_id for peer in self._config.cluster.peers]
        replicas = default_replicas(image, peers, founders=peers)
        in_service = len(image.nodes_in_service)
        if 2 * in_service <= replicas:
            raise CoordinatorLoadingError(
                f"{noun}s are kept by {replicas} nodes, with {in_service} in service: nobody "
                "coordinates yet",
                hint="start the others",
            )
        command = CreateTopic(
            topic_id=self._topic.topic_id or TopicId(self._rng.randbytes(16)),
            name=name,
            partitions=self._topic.partitions,
            replication_factor=replicas,
            config=self._topic.config,
            internal=True,
        )
        try:
            return await self._metadata.submit(command)
        except TopicExistsError:
            # Somebody else was faster.
            await self._metadata.wait_followed()
            return self._metadata.image.topic_named(name)
        except LogdError as error:
            if error.code is ErrorCode.INVALID_REPLICATION_FACTOR:
                # A node has gone since they were counted.
                raise CoordinatorLoadingError(error.message, hint="try again") from error
            raise

    def driver_of(self, key: str) -> D:
        """The coordinator of a key on this node; raises NotCoordinatorError with who it is, and
        CoordinatorLoadingError where it is this node, which is about to begin."""
        return self.driver_at(self._topic.partition_of(key), key)

    def driver_at(self, number: int, key: str = "") -> D:
        """The same by partition; `key` is for messages."""
        name, noun = self._topic.name, self._topic.noun
        driver = self._drivers.leading(name, number)
        if driver is not None:
            return driver
        what = f"{noun} {key[:64]!a}" if key else f"the {noun}"
        error = NotCoordinatorError(
            f"node {self._config.node.id} does not coordinate {what}",
            hint="ask who does, by FindCoordinator",
        )
        try:
            state = self._metadata.image.topic_named(name).partition(number)
        except UnknownTopicError:
            raise error from None
        if state.leader_id == self._config.node.id:
            raise CoordinatorLoadingError(
                f"node {state.leader_id} has yet to begin to lead {name}-{number}, to which"
                f" {what} belongs",
                hint="try again in a moment",
            )
        error.leader_id, error.leader_epoch = state.leader_id, state.leader_epoch
        raise error

    def all_drivers(self) -> list[D]:
        """One for each partition that the metadata gives this node to lead; raises
        CoordinatorLoadingError where one has yet to begin."""
        name, image, drivers = self._topic.name, self._metadata.image, []
        for state in image.topic_named(name).partitions if name in image.topic_ids else ():
            if driver := self._drivers.leading(name, state.partition):
                drivers.append(driver)
            elif state.leader_id == self._config.node.id:
                raise CoordinatorLoadingError(
                    f"node {state.leader_id} has yet to begin to lead {name}-{state.partition},"
                    f" so it cannot list its {self._topic.noun}s",
                    hint="try again in a moment",
                )
        return drivers


async def wait_loaded(drivers: Callable[[], Sequence[D]], clock: Clock) -> None:
    """Wait a moment until the drivers have their machines, unless another node coordinates."""
    for _ in range(LOAD_WAIT_MS // _LOAD_POLL_MS):
        try:
            if all(driver.machine is not None for driver in drivers()):
                return
        except NotCoordinatorError:
            return
        except CoordinatorLoadingError:
            pass
        await clock.sleep_ms(_LOAD_POLL_MS)
