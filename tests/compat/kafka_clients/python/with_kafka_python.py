"""The scenario's commands with kafka-python. Argument: the address."""

from __future__ import annotations

import os
import sys
from contextlib import closing
from itertools import chain

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.admin import ConfigResource

from tests.compat.kafka_clients.python.commands import Program, parse, show


class KafkaPython(Program):
    def __init__(self, address):
        super().__init__()
        self.common = {"bootstrap_servers": address}
        self.reading = self.common | {
            "auto_offset_reset": "earliest",
            "enable_auto_commit": False,
            "isolation_level": os.environ.get("CLIENT_ISOLATION", "read_uncommitted"),
            "fetch_max_wait_ms": 50,
            "heartbeat_interval_ms": 200,
        }
        self.admin = KafkaAdminClient(**self.common)

    def create(self, topic, count, name, value):
        self.admin.create_topics({topic: {"num_partitions": int(count), "configs": {name: value}}})

    def grow(self, topic, count):
        self.admin.create_partitions({topic: int(count)})

    def delete(self, topic):
        self.admin.delete_topics([topic])

    def partitions(self, topic):
        return sum(len(t["partitions"]) for t in self.admin.describe_topics() if t["name"] == topic)

    def config(self, topic, name):
        found = self.admin.describe_configs([ConfigResource("topic", topic)], config_filter="all")
        return found["topic"][topic][name]["value"]

    def alter(self, topic, name, value):
        return self.admin.alter_configs([ConfigResource("topic", topic, {name: value})])["topic"][
            topic
        ]

    def produce(self, topic, codec, mode, *records):
        settings = {
            "compression_type": None if codec == "none" else codec,
            "enable_idempotence": mode == "idempotent",
        }
        with closing(KafkaProducer(**self.common, **settings)) as producer:
            sent = [producer.send(topic, **parse(text)) for text in records]
            return [each.get().offset for each in sent]

    def read(self, topic, last):
        place, found = TopicPartition(topic, 0), []
        with closing(KafkaConsumer(**self.reading)) as consumer:
            consumer.assign([place])
            while consumer.position(place) <= int(last):
                found.extend(map(show, consumer.poll(200).get(place, [])))
        return found

    def offset(self, topic, timestamp):
        place = TopicPartition(topic, 0)
        with closing(KafkaConsumer(**self.reading)) as consumer:
            if end := {"-1": consumer.end_offsets, "-2": consumer.beginning_offsets}.get(timestamp):
                return end([place])[place]
            return consumer.offsets_for_times({place: int(timestamp)})[place].offset

    def trim(self, topic, offset):
        self.admin.delete_records({TopicPartition(topic, 0): int(offset)})

    def member(self, topic, group, number):
        with closing(KafkaConsumer(topic, group_id=group, **self.reading)) as consumer:
            # Late metadata causes a second join, which the library drops if a poll times out.
            consumer.partitions_for_topic(topic)
            while not self.leaving.is_set():
                if batches := consumer.poll(200):
                    consumer.commit()
                self.seen.extend(map(show, chain(*batches.values())))
                self.counts[number] = len(consumer.assignment())

    def describe(self, group):
        found = self.admin.describe_groups([group])[group]
        return [found["group_state"], len(found["members"])]

    def committed(self, group, _topic):
        return [at.offset for _, at in sorted(self.admin.list_group_offsets(group)[group].items())]

    def listed(self, group):
        return group in [each["group_id"] for each in self.admin.list_groups()]

    def forget(self, group):
        self.admin.delete_groups([group])

    def transact(self, name, timeout_ms):
        own = {"transactional_id": name, "transaction_timeout_ms": int(timeout_ms)}
        self.producer = KafkaProducer(**own, **self.common)
        self.producer.init_transactions()

    def write(self, topic, group, offset, *records):
        self.producer.begin_transaction()
        for sent in [self.producer.send(topic, **parse(text)) for text in records]:
            sent.get()
        position = OffsetAndMetadata(int(offset), "", -1)
        offsets = {TopicPartition(topic, partition): position for partition in (0, 1)}
        self.producer.send_offsets_to_transaction(offsets, group)

    def end(self, outcome):
        getattr(self.producer, f"{outcome}_transaction")()


if __name__ == "__main__":
    KafkaPython(*sys.argv[1:]).serve()
