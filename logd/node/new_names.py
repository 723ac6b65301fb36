"""The name of a new topic, or of the topic of a queue whose name only AMQP allows."""

from __future__ import annotations

from collections.abc import Mapping

from logd_wire.errors import InvalidTopicNameError
from logd_wire.names import check_topic_name, shown

from logd.metadata.queue_topics import topic_name_for
from logd.model.access import Operation
from logd.model.levels import VHOST_LEVEL
from logd.model.queue_config import QUEUE_NAME
from logd.model.topology import RESERVED_PREFIX
from logd.model.vhosts import VHOST_PREFIX, is_full_name, plain_name
from logd.node.access import Access
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.topology_rights import check_right
from logd.runtime.quorum.levels import require_level


async def authorized_name(
    broker: Broker,
    access: Access,
    caller: Caller,
    name: str,
    config: Mapping[str, str],
    *,
    dry: bool,
) -> str:
    """Return the name under which the caller may create `name`. `dry`: change nothing.

    A request whose `queue.name` repeats its name gets the topic that a declaration would get.
    """
    if config.get(QUEUE_NAME) != name:
        check_topic_name(name)
        access.check_topic(caller, Operation.CREATE, name)
        return name
    plain = plain_name(name)
    if not (plain and is_full_name(name)) or plain.startswith(RESERVED_PREFIX):
        raise InvalidTopicNameError(
            f"{shown(name)} cannot name a queue",
            hint=f"write NAME or {VHOST_PREFIX}HOST/NAME; NAME has 1 to 255 printable bytes, and "
            f"does not begin with {RESERVED_PREFIX}",
        )
    check_right(access, caller, Operation.CREATE, name)
    if name.startswith(VHOST_PREFIX) and not dry:
        # An older controller would take a full name for a name in `/`.
        await require_level(broker, VHOST_LEVEL)
    return topic_name_for(broker.image, name)
