"""The scenario's commands with confluent-kafka. Arguments: group protocol, address."""

from __future__ import annotations

import os
import sys
from contextlib import closing
from types import SimpleNamespace

import confluent_kafka as ck
from confluent_kafka import admin

from tests.compat.kafka_clients.python.commands import Program, parse, show


def only(futures):
    (future,) = futures.values()
    return future.result()


def shown(message):
    if message.error():
        raise ck.KafkaException(message.error())
    names = ("partition", "offset", "key", "value", "headers")
    fields = {name: getattr(message, name)() for name in names}
    return show(SimpleNamespace(timestamp=message.timestamp()[1], **fields))


class Confluent(Program):
    def __init__(self, protocol, address):
        super().__init__()
        self.common = {"bootstrap.servers": address}
        if ca := os.environ.get("CLIENT_CA"):
            self.common |= {
                "security.protocol": "SASL_SSL",
                "ssl.ca.location": ca,
                "sasl.mechanism": os.environ["CLIENT_MECHANISM"],
                "sasl.username": os.environ["CLIENT_USER"],
                "sasl.password": os.environ["CLIENT_PASSWORD"],
            }
        self.reading = self.common | {
            "group.protocol": protocol,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "fetch.wait.max.ms": 50,
            "isolation.level": os.environ.get("CLIENT_ISOLATION", "read_committed"),
            "check.crcs": True,
            **({"heartbeat.interval.ms": 200} if protocol == "classic" else {}),
        }
        self.admin = admin.AdminClient(self.common)
        self.groups = {}

    def code_of(self, error):
        return isinstance(error, ck.KafkaException) and max(error.args[0].code(), 0)

    def create(self, topic, count, name, value):
        only(self.admin.create_topics([admin.NewTopic(topic, int(count), config={name: value})]))

    def grow(self, topic, count):
        only(self.admin.create_partitions([admin.NewPartitions(topic, int(count))]))

    def delete(self, topic):
        only(self.admin.delete_topics([topic]))

    def partitions(self, topic):
        found = self.admin.list_topics().topics.get(topic)
        return len(found.partitions) if found else 0

    def config(self, topic, name):
        return only(self.admin.describe_configs([admin.ConfigResource("topic", topic)]))[name].value

    def alter(self, topic, name, value):
        entry = admin.ConfigEntry(name, value, incremental_operation=admin.AlterConfigOpType.SET)
        resource = admin.ConfigResource("topic", topic, incremental_configs=[entry])
        only(self.admin.incremental_alter_configs([resource]))

    def produce(self, topic, codec, mode, *records):
        settings = {"compression.type": codec, "enable.idempotence": mode == "idempotent"}
        producer, reports = ck.Producer(self.common | settings), []
        producer.list_topics(topic)
        for text in records:
            fields = parse(text, "timestamp")
            producer.produce(topic, on_delivery=lambda _, sent: reports.append(sent), **fields)
        producer.flush()
        reports.sort(key=lambda sent: sent.partition())
        return [sent.error() or sent.offset() for sent in reports]

    def read(self, topic, _last):
        settings = {"group.id": "unused", "enable.partition.eof": True}
        with closing(ck.Consumer(self.reading | settings)) as consumer:
            consumer.list_topics(topic)
            consumer.assign([ck.TopicPartition(topic, 0, ck.OFFSET_BEGINNING)])
            found = []
            while not (message := consumer.poll()).error():
                found.append(shown(message))
            assert message.error().code() == ck.KafkaError._PARTITION_EOF, message.error()
            return found

    def offset(self, topic, timestamp):
        ends = {"-1": admin.OffsetSpec.latest(), "-2": admin.OffsetSpec.earliest()}
        spec = ends.get(timestamp) or admin.OffsetSpec.for_timestamp(int(timestamp))
        return only(self.admin.list_offsets({ck.TopicPartition(topic, 0): spec})).offset

    def trim(self, topic, offset):
        only(self.admin.delete_records([ck.TopicPartition(topic, 0, int(offset))]))

    def member(self, topic, group, number):
        with closing(ck.Consumer(self.reading | {"group.id": group})) as consumer:
            consumer.subscribe([topic])
            while not self.leaving.is_set():
                messages = consumer.consume(100, 0.05)
                if messages:
                    consumer.commit(asynchronous=False)
                self.seen.extend(map(shown, messages))
                self.counts[number] = len(consumer.assignment())

    def describe(self, group):
        found = only(self.admin.describe_consumer_groups([group]))
        return [found.state.name, len(found.members)]

    def committed(self, group, _topic):
        found = only(
            self.admin.list_consumer_group_offsets([ck.ConsumerGroupTopicPartitions(group)])
        )
        return [each.offset for each in sorted(found.topic_partitions)]

    def listed(self, group):
        return group in [each.group_id for each in self.admin.list_consumer_groups().result().valid]

    def forget(self, group):
        only(self.admin.delete_consumer_groups([group]))

    def transact(self, name, timeout_ms):
        own = {"transactional.id": name, "transaction.timeout.ms": timeout_ms, "linger.ms": 0}
        self.producer = ck.Producer(self.common | own)
        self.producer.init_transactions()

    def write(self, topic, group, offset, *records):
        if group not in self.groups:
            self.producer.list_topics(topic)
            with closing(ck.Consumer(self.reading | {"group.id": group})) as consumer:
                self.groups[group] = consumer.consumer_group_metadata()
        self.producer.begin_transaction()
        for text in records:
            self.producer.produce(topic, **parse(text, "timestamp"))
        self.producer.flush()
        offsets = [ck.TopicPartition(topic, partition, int(offset)) for partition in (0, 1)]
        self.producer.send_offsets_to_transaction(offsets, self.groups[group])

    def end(self, outcome):
        getattr(self.producer, f"{outcome}_transaction")()


if __name__ == "__main__":
    Confluent(*sys.argv[1:]).serve()
