"""Settings and replica assignments as they travel in the requests about topics."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TypeAlias

from logd_proto.v1 import admin_pb2
from logd_wire.errors import ConfigError

from logd_client.values import ConfigValue

#: The node ids of each new partition, preferred leader first.
Assignment = Sequence[Sequence[int]]
_Request: TypeAlias = admin_pb2.CreateTopicRequest | admin_pb2.AlterTopicRequest


def texts(config: Mapping[str, ConfigValue]) -> dict[str, str]:
    """Settings as they travel: 3600000 is "3600000", True is "true"."""
    return {
        name: str(value).lower() if isinstance(value, bool) else str(value)
        for name, value in config.items()
    }


def assign_all(request: admin_pb2.CreateTopicRequest, assignment: Assignment) -> None:
    """Put an assignment in the place of the request's numbers. Raises ConfigError."""
    _check_shape(assignment)
    numbers = (
        (request.partitions, len(assignment)),
        (request.replication_factor, len(assignment[0])),
    )
    if any(0 < given != assigned for given, assigned in numbers):
        raise ConfigError(
            "the replica assignment contradicts the number of partitions or replicas",
            hint="leave those numbers out",
        )
    request.replication_factor = 0
    _assign(request, assignment, 0)


def assign_last(request: admin_pb2.AlterTopicRequest, assignment: Assignment) -> None:
    """Assign the last partitions of the request's total. Raises ConfigError."""
    _check_shape(assignment)
    if request.partitions <= len(assignment):
        raise ConfigError(
            "the new total of partitions is missing, or not larger than the replica assignment",
            hint="give the total, and the nodes of the new partitions only",
        )
    _assign(request, assignment, request.partitions - len(assignment))


def _assign(request: _Request, assignment: Assignment, first: int) -> None:
    # admin.proto asks for this number beside an assignment.
    request.partitions = -1
    for number, nodes in enumerate(assignment, first):
        request.assignment.add(partition=number, replicas=nodes)


def _check_shape(assignment: object) -> None:
    def is_list(nodes: object) -> bool:
        if not isinstance(nodes, Sequence) or isinstance(nodes, bytes) or not nodes:
            return False
        return all(type(node) is int and 0 <= node < 2**31 for node in nodes)

    if not (isinstance(assignment, Sequence) and assignment and all(map(is_list, assignment))):
        raise ConfigError(
            f"replica_assignment is {assignment!r:.80}",
            hint="a list of node ids for each new partition, such as [[1, 2], [2, 3]]",
        )
