"""The sizes that a topic admits beyond a record of 1 MiB, on each port."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from logd_wire import Buffer, iter_records
from logd_wire.errors import RecordTooLargeError
from logd_wire.limits import BASE_RECORD_BYTES_MAX, KIB

from logd.metadata import TopicImage
from logd.model.ids import TopicId
from logd.model.topic_config import TopicConfig
from logd.model.topology import QueueRef
from logd.node.broker import Broker
from logd.runtime.replicas.batch_checks import check_size, size_of

#: The default of `max.message.bytes`: a record of 1 MiB with room for its framing.
_USUAL_BATCH_BYTES: Final = BASE_RECORD_BYTES_MAX + 16 * KIB


def record_bytes_max(config: TopicConfig) -> int:
    """The largest record that logd's producers send to a topic."""
    if config.max_message_bytes <= _USUAL_BATCH_BYTES:
        return BASE_RECORD_BYTES_MAX
    return config.max_message_bytes


def check_record_sizes(broker: Broker, topic: TopicImage, batch: Buffer) -> None:
    """For a batch that the node has encoded: raise what a producer would have raised."""
    most = record_bytes_max(broker.topic_config(topic))
    if len(batch) > most and (size := max(map(size_of, iter_records(batch)))) > most:
        raise RecordTooLargeError(
            f"the record has {size} bytes, more than {most}",
            hint=f"max.message.bytes of topic {topic.name!r} sets the limit",
        )


def body_bytes_max(broker: Broker, queues: Iterable[QueueRef]) -> int:
    """The largest AMQP message that is worth receiving. A queue with a lower limit refuses it."""
    usual = broker.config.limits.amqp_message_bytes
    topics = (broker.image.topics.get(TopicId(each.queue_id)) for each in queues)
    configs = (topic and broker.topic_config(topic) for topic in topics)
    own = (each.max_message_bytes if each and each.sets_message_bytes else 0 for each in configs)
    return max(usual, min(own, default=0))


def check_topic_takes(broker: Broker, topic_id: bytes, partition: int, size: int) -> None:
    """Raise LogdError unless a batch of this size may be appended; its bytes are not needed."""
    topic = broker.image.topic(TopicId(topic_id))
    check_size(f"{topic.name}-{partition}", broker.topic_config(topic), size)
