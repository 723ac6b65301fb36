"""Rights: every service asks here before it acts."""

from __future__ import annotations

from typing import Final

from logd.metadata import (
    TopicImage,
)
from logd.model.ids import (
    TopicId,
    format_id,
)
from logd.model.names import check_group_id, check_not_internal
from logd.node.broker import Broker
from logd.node.caller import Caller, Operation
from logd.node.checks import (
    check_name,
    check_topic_id,
)

#: What users do to no topic of the system itself, in words. (What alters one is refused where
#: it is decided: leaders are transferred like those of other topics.)
_SHAPES: Final = {Operation.WRITE: "produced to", Operation.DELETE: "trimmed or deleted"}


class Access:
    """Each method raises AuthError unless the caller may do the operation to the resource."""

    def __init__(self, broker: Broker) -> None:
        self._broker = broker

    def check_cluster(self, caller: Caller, operation: Operation) -> None:
        self._broker.authorize(caller.principal, operation, "cluster")

    def check_group(self, caller: Caller, operation: Operation, group_id: str) -> None:
        """An invalid id raises InvalidGroupError first."""
        check_group_id(group_id)
        self._broker.authorize(caller.principal, operation, f"group:{group_id}")

    def check_topic(self, caller: Caller, operation: Operation, name: str) -> None:
        """An invalid name, or a write to an internal topic, is refused first."""
        check_name(name)
        self._authorize_topic(caller, operation, name)

    def check_topic_id(self, caller: Caller, operation: Operation, topic_id: bytes) -> None:
        """As `check_topic`. The text of the id stands for the name of an unknown topic."""
        check_topic_id(topic_id)
        topic = self._broker.image.topics.get(TopicId(topic_id))
        name = topic.name if topic is not None else format_id(topic_id)
        self._authorize_topic(caller, operation, name)

    def topic(self, caller: Caller, operation: Operation, name_or_id: str | bytes) -> TopicImage:
        """Return the topic. Only a caller with the right gets UnknownTopicError."""
        if isinstance(name_or_id, str):
            self.check_topic(caller, operation, name_or_id)
            return self._broker.image.topic_named(name_or_id)
        self.check_topic_id(caller, operation, name_or_id)
        return self._broker.image.topic(TopicId(name_or_id))

    def _authorize_topic(self, caller: Caller, operation: Operation, name: str) -> None:
        if operation in _SHAPES:
            check_not_internal(name, _SHAPES[operation])
        self._broker.authorize(caller.principal, operation, f"topic:{name}")
