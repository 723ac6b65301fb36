"""Every operation of every port that reads, writes or changes a topic or a queue."""

from __future__ import annotations

from logd.definitions.cluster import declare


def _grpc(method, *arguments, **named):
    return lambda user, it: getattr(user.admin, method)(it.topic, *arguments, **named)


def _queue(method):
    return lambda user, it: getattr(user.admin.queue(it.name), method)()


def _cli(line):
    return lambda user, it: user.cli(*[it.name if each == "IT" else each for each in line.split()])


def _kafka(api, **fields):
    return lambda user, it: user.kafka(api, topics=[{"name": it.topic, **fields}])


def _kafka_set(api, name, value):
    configs = [{"name": name, "value": value}]
    return lambda user, it: user.kafka(
        api, resources=[{"resource_type": 2, "resource_name": it.topic, "configs": configs}]
    )


def _bind_and_unbind(user, it):
    user.channel.queue_bind(it.name, "amq.direct", "key")
    user.channel.queue_unbind(it.name, "amq.direct", "key")


def _kafka_delete_by_id(user, it):
    (topic,) = user.kafka("Metadata", topics=[{"name": it.topic}])["topics"]
    user.kafka("DeleteTopics", topics=[{"name": None, "topic_id": topic["topic_id"]}])


WRITES = {
    "grpc Produce": lambda user, it, value: user.producer.send_and_wait(it.topic, value, key=value),
    "kafka Produce": lambda user, it, value: user.kafka_produce(it.topic, value),
    "amqp basic.publish": lambda user, it, value: user.channel.basic_publish(
        "", it.name, value, mandatory=True
    ),
    "cli produce": lambda user, it, value: user.cli(
        "produce", it.name, "-k", value.decode(), stdin=value
    ),
    "cli queue add": lambda user, it, value: user.cli(
        "queue", "add", it.name, "task", f'{{"value": "{value.decode()}"}}'
    ),
}
READS = {
    "grpc Fetch": lambda user, it: user.cli("consume", it.topic, "-e"),
    "grpc Jobs": lambda user, it: list(user.admin.queue(it.topic).jobs("waiting")),
    "kafka Fetch": lambda user, it: user.kafka_fetch(it.topic, 0),
    "amqp basic.get": lambda user, it: user.channel.basic_get(it.name),
    "cli consume": _cli("consume IT -e"),
    "cli queue jobs": _cli("queue jobs IT"),
}

_SETTINGS = {
    "cleanup.policy": ("compact", "delete"),
    "queue": ("true", "false"),
    "queue.name": ("other",),
    "queue.max_length": ("100",),
    "retention.ms": ("3600000",),
}
_PAIRS = [(name, value) for name, values in _SETTINGS.items() for value in values]
_END = [{"partition_index": 0, "offset": -1}]

#: Whether they succeed or not, every message stays.
KEEPING = {
    "grpc CreateTopic": _grpc("create_topic"),
    "grpc Declare": lambda user, it: declare(user.admin, "/", {}, queue={"name": it.name}),
    "grpc AlterTopic grow": _grpc("alter_topic", partitions=2),
    "grpc AlterTopic reset": _grpc("alter_topic", delete_config=["queue", "queue.name"]),
    **{f"grpc AlterTopic {k}={v}": _grpc("alter_topic", set_config={k: v}) for k, v in _PAIRS},
    "grpc PreviewTopicChange": _grpc("preview_topic_change", set_config={"retention.ms": "1"}),
    "grpc RepairPartition": _grpc("repair_partition", 0),
    "grpc VerifyTier": _grpc("verify_tier", 0),
    "grpc EraseKeys": _grpc("erase_keys", ["nobody"], wait=False),
    "grpc ListErasures": _grpc("list_erasures"),
    "grpc CompactTopic": _grpc("compact_topic", now=True),
    "grpc Change pause": _queue("pause"),
    "grpc Change retry": _queue("retry_failed"),
    "grpc ClearMemoryQueue": lambda user, it: user.admin.clear_memory_queue(it.name),
    "grpc ClearMemoryQueue delete": lambda user, it: user.admin.clear_memory_queue(
        it.name, delete=True
    ),
    "grpc DeleteExchange": lambda user, it: user.admin.delete_exchange(it.name),
    "kafka CreateTopics": _kafka("CreateTopics", num_partitions=2, replication_factor=1),
    "kafka CreatePartitions": _kafka("CreatePartitions", count=2, assignments=None),
    "kafka AlterConfigs": _kafka_set("AlterConfigs", "segment.ms", "3600000"),
    **{
        f"kafka IncrementalAlterConfigs {k}={v}": _kafka_set("IncrementalAlterConfigs", k, v)
        for k, v in _PAIRS
    },
    "amqp queue.declare": lambda user, it: user.channel.queue_declare(it.name, durable=True),
    "amqp queue.declare in memory": lambda user, it: user.channel.queue_declare(it.name),
    "amqp queue.declare as its topic": lambda user, it: user.channel.queue_declare(
        it.topic, durable=True
    ),
    "amqp queue.bind": _bind_and_unbind,
    "amqp queue.delete if empty": lambda user, it: user.channel.queue_delete(
        it.name, if_empty=True
    ),
    "cli topic alter": _cli("topic alter IT -p 2"),
    "cli topic repair": _cli("topic repair IT"),
    "cli topic compact": _cli("topic compact IT"),
    "cli queue create": _cli("queue create IT -p 2"),
    "cli queue pause": _cli("queue pause IT"),
}
#: They are asked to remove the earlier messages, and may if they succeed.
REMOVING = {
    "grpc TrimTopic": _grpc("delete_records", {0: -1}),
    "grpc DeleteTopic": _grpc("delete_topic"),
    "grpc Change purge": _queue("purge"),
    "kafka DeleteRecords": _kafka("DeleteRecords", partitions=_END),
    "kafka DeleteTopics": _kafka("DeleteTopics"),
    "kafka DeleteTopics by id": _kafka_delete_by_id,
    "amqp queue.purge": lambda user, it: user.channel.queue_purge(it.name),
    "amqp queue.delete": lambda user, it: user.channel.queue_delete(it.name),
    "cli topic trim": _cli("topic trim IT --before end"),
    "cli topic delete": _cli("topic delete IT"),
    "cli queue discard": _cli("queue discard IT 0-0"),
    "cli queue purge": _cli("queue purge IT"),
    "cli queue delete": _cli("queue delete IT"),
}
