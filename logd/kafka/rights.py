"""The `authorized_operations` fields of responses."""

from __future__ import annotations

from typing import Final

from logd.kafka.edge import KafkaCall
from logd.model.access import CLUSTER_NAME, Operation, Resource

_BITS: Final = {operation: 1 << code for code, operation in enumerate(Operation, 2)}
_OF_BOTH: Final = (
    Operation.CREATE,
    Operation.ALTER,
    Operation.DESCRIBE,
    Operation.DESCRIBE_CONFIGS,
    Operation.ALTER_CONFIGS,
)
_APPLICABLE: Final = {
    Resource.TOPIC: (*_OF_BOTH, Operation.READ, Operation.WRITE, Operation.DELETE),
    Resource.CLUSTER: (*_OF_BOTH, Operation.CLUSTER_ACTION, Operation.IDEMPOTENT_WRITE),
    Resource.GROUP: (
        Operation.READ,
        Operation.DELETE,
        Operation.DESCRIBE,
        Operation.DESCRIBE_CONFIGS,
        Operation.ALTER_CONFIGS,
    ),
}


def authorized_operations(call: KafkaCall, resource: Resource, name: str = CLUSTER_NAME) -> int:
    """One bit for each operation that the caller may do to the resource."""
    security = call.edge.services.security
    permitted = security.permitted(call.caller, _APPLICABLE[resource], resource, name)
    return sum(_BITS[operation] for operation in permitted)
