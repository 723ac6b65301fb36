"""What a user's permissions in virtual hosts allow, with RabbitMQ's meaning. See decision 121."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from logd.metadata.image import ClusterImage
from logd.model.access import Operation, User
from logd.model.declarations import declaration_of
from logd.model.queue_config import DEFAULT_EXCHANGE
from logd.model.topology import QueueRef, Topology
from logd.model.vhost_access import VhostPermission
from logd.model.vhosts import DEFAULT_VHOST, split_name

_KINDS: Final = {
    Operation.CREATE: "configure",
    Operation.DELETE: "configure",
    Operation.WRITE: "write",
    Operation.READ: "read",
}


def is_permitted(
    image: ClusterImage,
    user: User,
    operation: Operation,
    name: str,
    *,
    keys: Sequence[str] = (),
    by_default_exchange: bool = False,
) -> bool:
    """Whether the permissions cover the queue or exchange of this full name.

    `keys` are the routing keys of a message or a binding. `by_default_exchange`: messages reach
    the queue `name` through the default exchange, whose name is matched instead.
    """
    vhost, plain = split_name(name)
    permission = user.permission(vhost)
    if permission is None or reaches_job_queue(image.topology, name):
        return False
    if operation not in _KINDS:
        return operation is Operation.DESCRIBE
    kind = _KINDS[operation]
    if not permission.matches(kind, user.name, DEFAULT_EXCHANGE if by_default_exchange else plain):
        return False
    limit = topic_permission(image, user, name)
    return limit is None or all(limit.matches(kind, user.name, key) for key in keys)


def topic_permission(image: ClusterImage, user: User, name: str) -> VhostPermission | None:
    """The limit on the routing keys of an exchange. One that this node lacks may be of any type."""
    exchange = image.topology.exchange_named(name)
    is_topic = exchange is None or exchange.kind == "topic"
    return user.permission(*split_name(name)) if is_topic else None


def reaches_job_queue(topology: Topology, name: str) -> bool:
    """As a target of dead letters or as an alternate, the default exchange leads to every queue."""
    if name == DEFAULT_EXCHANGE:
        return any(map(is_job_queue, topology.queues.values()))
    return is_job_queue(topology.queue_named(name))


def is_job_queue(queue: QueueRef | None) -> bool:
    if queue is None or split_name(queue.name)[0] != DEFAULT_VHOST:
        return False
    return not declaration_of(queue).by_amqp


def vhost_names(image: ClusterImage) -> set[str]:
    """The virtual hosts that are defined or in use."""
    topology = image.topology
    return {
        *image.access.vhosts,
        *topology.policies,
        *topology.queues_by_vhost(),
        *(split_name(name)[0] for name in (*topology.exchanges, *topology.outgoing)),
        *(each.vhost for user in image.access.users.values() for each in user.permissions),
    }
