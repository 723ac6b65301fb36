"""The name of a new topic, or of the topic of a queue whose name only AMQP allows."""

from __future__ import annotations

from collections.abc import Mapping

from logd_wire.errors import InvalidRequestError, InvalidTopicNameError
from logd_wire.names import check_topic_name, shown

from logd.metadata.image import ClusterImage
from logd.metadata.queue_topics import topic_name_for
from logd.metadata.vhost_rights import unchecked_route
from logd.model.access import Operation
from logd.model.queue_config import AMQP_KIND, QUEUE_KIND, QUEUE_NAME, is_queue
from logd.model.topology import RESERVED_PREFIX, QueueRef
from logd.model.vhosts import VHOST_PREFIX, is_full_name, plain_name
from logd.node.access import Access
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.services.topology_rights import check_right


def authorized_name(
    broker: Broker,
    access: Access,
    caller: Caller,
    name: str,
    config: Mapping[str, str],
) -> str:
    """Return the name under which the caller may create `name`.

    A request whose `queue.name` repeats its name gets the topic that a declaration would get.
    """
    if config.get(QUEUE_NAME) != name:
        check_topic_name(name)
        access.check_topic(caller, Operation.CREATE, name)
        _check_not_targeted(broker.image, access, caller, config.get(QUEUE_NAME) or name, config)
        return name
    plain = plain_name(name)
    if not (plain and is_full_name(name)) or plain.startswith(RESERVED_PREFIX):
        raise InvalidTopicNameError(
            f"{shown(name)} cannot name a queue",
            hint=f"write NAME or {VHOST_PREFIX}HOST/NAME; NAME has 1 to 255 printable bytes, and "
            f"does not begin with {RESERVED_PREFIX}",
        )
    check_right(access, caller, Operation.CREATE, name)
    _check_not_targeted(broker.image, access, caller, name, config)
    return topic_name_for(broker.image, name)


def _check_not_targeted(
    image: ClusterImage, access: Access, caller: Caller, name: str, config: Mapping[str, str]
) -> None:
    """Permissions allow dead letters to a missing queue, so it must not become a job queue."""
    is_for_jobs = is_queue(config) and config.get(QUEUE_KIND) != AMQP_KIND
    if not (is_for_jobs and (route := unchecked_route(image, name))):
        return
    if isinstance(route, QueueRef):
        source = f"queue {route.name!r}" if access.may_see(caller, route.name) else "a queue"
    else:
        is_visible = access.may_monitor_vhost(caller, route.vhost)
        source = f"policy {route.name!r}" if is_visible else "a policy"
    raise InvalidRequestError(
        f"{shown(name)} cannot name a job queue: {source} sends dead letters to it, so users "
        "with RabbitMQ's permissions could add jobs",
        hint=f"choose another name, set {QUEUE_KIND}={AMQP_KIND}, or allow them to write to it",
    )
