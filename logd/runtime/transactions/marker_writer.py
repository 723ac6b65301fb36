"""Sends the markers that a machine owes to the leaders of their partitions."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from logd_wire.errors import LogdError

from logd.metadata import ClusterImage
from logd.model.ids import NO_NODE, NodeId, TopicPartitionId
from logd.model.transactions import Marker, Serial
from logd.runtime.ports import Spawn
from logd.transactions import Transactions

_logger = logging.getLogger("logd.transactions")

#: Takes the node, the coordinator's partition, the call's serial and the markers. Returns None for
#: each marker that is committed, else why not; may raise LogdError for all.
WriteMarkers = Callable[
    [NodeId, int, Serial, Sequence[Marker]], Awaitable[Sequence[LogdError | None]]
]
#: A marker with its transactional id.
_Owed = tuple[str, Marker]

#: Of one call.
MARKERS_MAX: Final = 1_000


@dataclass(frozen=True, slots=True)
class MarkerContext:
    """What a node's marker writers share."""

    write: WriteMarkers
    image: Callable[[], ClusterImage]
    #: Returns once `image` has all that the controller had committed at the call; raises LogdError.
    confirm_image: Callable[[], Awaitable[object]]
    #: Returns a higher number at each call.
    next_number: Callable[[], int]
    spawn: Spawn


class MarkerWriter:
    """Writes the markers of one machine, with one call to each node at a time.

    It asks the machine what is owed each time, so it queues nothing that could outlive a
    transaction. `on_marked` gets each id whose last marker is committed.
    """

    def __init__(
        self,
        machine: Transactions,
        context: MarkerContext,
        number: int,
        leader_epoch: int,
        on_marked: Callable[[str], None],
    ) -> None:
        self._machine = machine
        self._context = context
        self._number = number
        self._epoch = leader_epoch
        self._on_marked = on_marked
        #: The ids that owe markers, and whose decision is committed.
        self._due = dict.fromkeys(machine.owing)
        #: Markers in a call; and those whose call has failed, until `retry`.
        self._taken: set[_Owed] = set()
        self._failed: list[_Owed] = []
        #: The nodes with a call under way. None stands for the controller.
        self._busy: set[NodeId | None] = set()
        self._given_up = context.next_number()
        self._is_stopped = False

    @property
    def given_up(self) -> Serial:
        """No call that may still arrive after its transaction is complete has a higher serial."""
        return Serial(self._epoch, self._given_up)

    def stop(self) -> None:
        """The machine is thrown away: begin no call, and ignore the answers."""
        self._is_stopped = True

    def committed(self, names: Iterable[str]) -> None:
        """The decisions that end these ids' transactions are committed."""
        self._due.update(dict.fromkeys(names))
        self._send()

    def retry(self) -> None:
        """Send again what has failed, or had no leader."""
        self._taken.difference_update(self._failed)
        self._failed.clear()
        self._send()

    def _send(self) -> None:
        if self._is_stopped or not self._due:
            return
        image = self._context.image()
        calls: dict[NodeId | None, list[_Owed]] = {}
        for name in self._due:
            for marker in self._machine.markers(name):
                node_id = _leader_of(image, marker.partition)
                if node_id == NO_NODE or node_id in self._busy or (name, marker) in self._taken:
                    continue
                if len(call := calls.setdefault(node_id, [])) < MARKERS_MAX:
                    call.append((name, marker))
        for node_id, call in calls.items():
            self._busy.add(node_id)
            self._taken.update(call)
            self._context.spawn(self._call(node_id, call), "markers")

    async def _call(self, node_id: NodeId | None, call: list[_Owed]) -> None:
        if self._is_stopped:
            return
        markers = [marker for _, marker in call]
        done = await (
            self._are_deleted(markers) if node_id is None else self._write(node_id, markers)
        )
        self._take_in(node_id, call, done)

    def _take_in(self, node_id: NodeId | None, call: list[_Owed], done: list[bool]) -> None:
        if self._is_stopped:
            return
        self._busy.remove(node_id)
        for (name, marker), is_done in zip(call, done, strict=True):
            if not is_done:
                self._failed.append((name, marker))
                continue
            self._taken.remove((name, marker))
            self._machine.marked(name, marker.partition)
            if not self._machine.owes(name):
                del self._due[name]
                self._on_marked(name)
        self._send()

    async def _write(self, node_id: NodeId, markers: list[Marker]) -> list[bool]:
        serial = Serial(self._epoch, self._context.next_number())
        try:
            errors = await self._context.write(node_id, self._number, serial, markers)
        except LogdError as error:
            errors = [error] * len(markers)
        if failure := next(filter(None, errors), None):
            self._given_up = max(self._given_up, serial.number)
            _logger.debug("node %d has not written all markers: %s", node_id, failure)
        return [each is None for each in errors]

    async def _are_deleted(self, markers: list[Marker]) -> list[bool]:
        """A partition that this node's metadata lacks may also be newer than that."""
        with contextlib.suppress(LogdError):
            await self._context.confirm_image()
            image = self._context.image()
            return [_leader_of(image, each.partition) is None for each in markers]
        return [False] * len(markers)


def _leader_of(image: ClusterImage, partition: TopicPartitionId) -> NodeId | None:
    """None: the image has no such partition."""
    topic = image.topics.get(partition.topic_id)
    if topic is None or partition.partition >= len(topic.partitions):
        return None
    return topic.partitions[partition.partition].leader_id
